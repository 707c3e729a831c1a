"""The database is at its usual address, which Elenchus leads to the trial's server."""

SECRET_KEY = "sample"
INSTALLED_APPS = ["shop"]
DATABASES = {
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": "shop", "USER": "postgres", "HOST": "localhost", "PORT": 5432}
}
