"""Creates the table, with a row that a flush would remove."""

from typing import ClassVar

from django.db import migrations


class Migration(migrations.Migration):
    operations: ClassVar[list[migrations.RunSQL]] = [
        migrations.RunSQL("CREATE TABLE orders (item text UNIQUE); INSERT INTO orders VALUES ('migrated')"),
        migrations.RunSQL("CREATE TABLE payments (cents int)"),
    ]
