"""The application of ../application.ts with Django. Its workers are threads, as in a threaded WSGI server."""
import ast
import itertools
import os
import random
import sys
import threading
import time

import django
import psycopg
from django.conf import settings
from django.core import signals
from django.db import models, transaction

settings.configure(DATABASES={"default": ast.literal_eval(os.environ["DSN"])})
django.setup()


class Order(models.Model):
    reference = models.TextField()

    class Meta:
        app_label = "shop"
        db_table = "orders"


def request(reference):
    # Django opens and closes its connections on these signals, which its request handler sends.
    signals.request_started.send(sender=None)
    try:
        with transaction.atomic():
            Order.objects.get(pk=Order.objects.create(reference=reference).pk)
    finally:
        signals.request_finished.send(sender=None)


def say(*words):
    os.write(sys.stdout.fileno(), ("\t".join(map(str, words)) + "\n").encode())


def work(worker):
    for number in itertools.count():
        reference, began, failure = f"{os.environ['NAME']}-{worker}-{number}", time.time(), ""
        try:
            request(reference)
        except Exception as error:
            failure = " ".join(f"{type(error).__name__}: {error}".split())
        say(worker, reference, int(began * 1000), int(time.time() * 1000), failure)
        time.sleep(int(os.environ["PAUSE_MS"]) * (0.5 + random.random()) / 1000)


say(f"Django {django.__version__}, psycopg {psycopg.__version__}")
for each in range(int(os.environ["WORKERS"])):
    threading.Thread(target=work, args=[each]).start()
