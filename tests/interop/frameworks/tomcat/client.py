"""`client.py URL GROUP`: four users who follow the link in each answer. Two keep no cookies, so their links have the id."""
import itertools
import sys
import urllib.request

from users import User, live, report

url, group = sys.argv[1:]


def day(user):
    cookies = [urllib.request.HTTPCookieProcessor()] if "cookies" in user.name else []
    browser, link = urllib.request.build_opener(*cookies), "/shop/more"
    for number in itertools.count(1):
        host, count, link = browser.open(url + link, timeout=60).read().decode().split()
        if int(count) != number:
            raise ValueError(f"request {number} counts as {count} at {host}")
        yield host


users = [User(f"{group} {way} {number}") for way in ("cookies", "links") for number in range(2)]
for each in users:
    live(each, day)
report(users)
