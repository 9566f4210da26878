"""A Django shop that keeps its orders in its own PostgreSQL tables, and ships each of them exactly once with a job.

config/guide/how-to/sql-jobs.md explains it. With Django, psycopg and Gunicorn installed, run this in config/examples/shop:

  export PGHOST=localhost PGUSER=shop PGPASSWORD=secret PGDATABASE=shop DJANGO_SETTINGS_MODULE=shop.settings
  python3 -m django migrate --run-syncdb
  ringside run -c app.yaml --app-id shop --state-store postgres://shop@localhost/shop -- \
    gunicorn --threads 8 --bind 127.0.0.1:{port} 'django.core.wsgi:get_wsgi_application()' &
  ringside wait
  curl localhost:8080/orders --json '{"customer": "ann", "item": "tea", "card": "4242"}'
  curl localhost:8080/orders/1

The shop has no authentication, so anyone can order for any customer.
"""
import json
import random
import time

from django.db import connection, transaction
from django.http import HttpResponse, JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path
from django.views.decorators.http import require_POST

from .models import HandledJob, Order, Shipment


class Declined(Exception):
    pass


def charge(card):
    """Stands in for a payment provider, which takes a moment and may say no."""
    time.sleep(random.uniform(0, 0.05))
    if card != "4242":
        raise Declined


def enqueue(key, job_path, body):
    """Sends a job if and only if the current transaction commits."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT ringside_send(%s, %s, %s)", [key, job_path, json.dumps(body)])


@require_POST
def place_order(request):
    form = json.loads(request.body)
    try:
        with transaction.atomic():
            order = Order.objects.create(customer=form["customer"], item=form["item"])
            enqueue(f"customer:{order.customer}", "/ship", {"order": order.id})
            charge(form["card"])
    except Declined:
        return JsonResponse({"error": "the card was declined"}, status=402)
    return JsonResponse({"order": order.id}, status=201)


def show_order(request, number):
    order = get_object_or_404(Order, id=number)
    return JsonResponse({"item": order.item, "shipped": order.shipment_set.exists()})


@require_POST
def ship(request):
    job = request.headers.get("Ringside-Message-Id")  # ringside doesn't let clients set this header
    if not job:
        return HttpResponse(status=403)
    # After a crash, ringside may deliver a job again although this transaction has committed.
    with transaction.atomic():
        _, is_new = HandledJob.objects.get_or_create(id=job)
        if is_new:
            Shipment.objects.create(order_id=json.loads(request.body)["order"])
    return HttpResponse(status=204)


urlpatterns = [
    path("orders", place_order),
    path("orders/<int:number>", show_order),
    path("ship", ship),
    path("up", lambda request: HttpResponse()),
]
