"""The settings of a developer's machine, with PostgreSQL at its usual address."""

SECRET_KEY = "for development only"
INSTALLED_APPS = ["wallets"]
ROOT_URLCONF = "wallets.views"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": "localhost",
        "PORT": 5432,
        "NAME": "wallets",
        "USER": "postgres",
    }
}
