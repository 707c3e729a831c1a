from collections.abc import Callable

from django.db import OperationalError, connection
from django.db.models import Sum
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.urls import path

from wallets.models import Credit


def with_retry(query: Callable[[], object]) -> None:
    """Survives a lost connection, as after a failover."""
    try:
        query()
    except OperationalError:
        connection.close()
        query()


def top_up(request: HttpRequest, wallet: str) -> HttpResponse:
    cents = int(request.POST["cents"])
    with_retry(lambda: Credit.objects.create(wallet=wallet, cents=cents))
    return HttpResponse(status=201)


def balance(request: HttpRequest, wallet: str) -> HttpResponse:
    return JsonResponse(Credit.objects.filter(wallet=wallet).aggregate(cents=Sum("cents", default=0)))


urlpatterns = [path("<wallet>/credits", top_up), path("<wallet>", balance)]
