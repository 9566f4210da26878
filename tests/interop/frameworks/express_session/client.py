"""`client.py URL GROUP`: three users with cookies, who log in before their second step."""
import itertools
import sys
import urllib.request

from users import User, live, report

url, group = sys.argv[1:]


def day(_):
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    for number in itertools.count(1):
        if number == 2:
            browser.open(f"{url}/login", timeout=60).read()
        host, count = browser.open(f"{url}/more", timeout=60).read().decode().split()
        if int(count) != number:
            raise ValueError(f"request {number} counts as {count} at {host}")
        yield host


users = [User(f"{group} {number}") for number in range(3)]
for each in users:
    live(each, day)
report(users)
