"""Django needs a settings module, even for tests without a database."""

SECRET_KEY = "sample"
