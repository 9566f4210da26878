"""Tomcat's HttpSession: the id is in the cookie JSESSIONID, or in links for clients without cookies."""
import os
import subprocess
import sys

from hosts import Hosts
from story import HERE, check, story

JARS = os.environ["PACKAGES_TOMCAT"]
STICKY = ("stick-table type string len 64 size 1k\n  stick store-response res.cook(JSESSIONID)\n  stick match req.cook(JSESSIONID)\n"
          "  stick match urlp(jsessionid,;)")

subprocess.run(["javac", "-cp", JARS, "-d", ".", HERE / "tomcat/App.java"], check=True)
with Hosts(["java", "-XX:TieredStopAtLevel=1", "-cp", f".:{JARS}", "App"], "Tomcat", STICKY) as hosts:
    story(hosts, [sys.executable, HERE / "tomcat/client.py"], notices=False)
    check.end()
