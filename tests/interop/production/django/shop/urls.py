from django.http import HttpResponse
from django.middleware.csrf import get_token
from django.urls import re_path


def handle(request):
    event = request.headers.get("Ringside-Socket-Event")
    if request.method == "GET" and not event:
        return HttpResponse(get_token(request))
    state = f"{request.headers.get('Ringside-State', '')}{event or request.path}:{request.body.hex()};"
    return HttpResponse(request.body if event == "message" else b"", content_type=request.content_type or "text/plain",
                        headers={"Ringside-State": state})


urlpatterns = [re_path("", handle)]
