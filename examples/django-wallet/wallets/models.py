import uuid

from django.db import models


class Credit(models.Model):
    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    wallet = models.TextField()
    cents = models.IntegerField()
