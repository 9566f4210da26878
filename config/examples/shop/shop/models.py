from django.db import models


class Order(models.Model):
    customer = models.TextField()
    item = models.TextField()

    class Meta:
        db_table = "orders"


class Shipment(models.Model):
    order = models.ForeignKey(Order, models.PROTECT)

    class Meta:
        db_table = "shipments"


class HandledJob(models.Model):
    """A job whose changes to these tables have been committed."""
    id = models.TextField(primary_key=True)  # its Ringside-Message-Id
    handled_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "handled_jobs"
