"""Sends the receipts of new orders. The bug: it survives errors, but never replaces a broken connection."""

import time

import orders
import psycopg2

connection = orders.connect()
while True:
    try:
        with connection.cursor() as cursor:
            cursor.execute("UPDATE orders SET has_receipt = true WHERE NOT has_receipt")
    except psycopg2.Error as error:
        print("will try again:", error, flush=True)
    time.sleep(0.1)
