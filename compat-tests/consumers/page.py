"""page.py URL [FOLDER]: whether the page that shows a system has what it is to have, in Chromium by WebDriver. FOLDER gets pictures."""

import base64
import json
import os
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

FLAGS = ["--headless=new", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--hide-scrollbars"]
LIMIT_S = 60
WANTED = ["1 of 1 ranks joined, 1 pool", "Memory", "dev", "2 targets", "kB/s|MB/s"]


class Browser:
    """A window, until the process ends."""

    def __init__(self, driver, profile):
        self.driver = driver
        flags = FLAGS + [f"--user-data-dir={profile}"] + (["--no-sandbox"] if os.geteuid() == 0 else [])
        wanted = {"capabilities": {"alwaysMatch": {"browserName": "chrome", "goog:chromeOptions": {"args": flags}}}}
        self.session = f"/session/{self.ask('POST', '/session', wanted)['sessionId']}"

    def ask(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.driver + path, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=LIMIT_S) as answer:
            return json.load(answer)["value"]

    def go(self, url):
        self.ask("POST", f"{self.session}/url", {"url": url})

    def text(self):
        script = {"script": "return document.body.innerText", "args": []}
        return self.ask("POST", f"{self.session}/execute/sync", script)

    def picture(self, width, height):
        self.ask("POST", f"{self.session}/window/rect", {"width": width, "height": height})
        return base64.b64decode(self.ask("GET", f"{self.session}/screenshot"))


def missing(text):
    return [wanted for wanted in WANTED if not any(part in text for part in wanted.split("|"))]


def check_grouping(browser):
    """A cause has one row with its remedy, in which the effects of its effects stand too."""
    chain = [("host_down", ""), ("rank_down", "host_down: x"), ("targets_out", "rank_down: x")]
    common = {"severity": "warning", "subject": "x", "age_s": 1, "detail": "<b>"}
    conditions = [{**common, "kind": kind, "cause": cause, "remedy": f"mend {kind}"} for kind, cause in chain]
    script = "showHealth(arguments[0]); return [...by('conditions').rows].map(row => [...row.cells].map(it => it.textContent))"
    request = {"script": script, "args": [{"status": "warning", "conditions": conditions}]}
    _, *rows = browser.ask("POST", f"{browser.session}/execute/sync", request)
    assert [row[3:] for row in rows] == [["<b>", "rank_down: x; targets_out: x", "mend host_down"]], rows


def main(url, folder=None):
    with tempfile.TemporaryDirectory() as home:
        driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True)
        try:
            said = next(line for line in driver.stdout if "successfully on port" in line)
            browser = Browser(f"http://127.0.0.1:{said.strip().rstrip('.').split()[-1]}", f"{home}/profile")
            browser.go(url)
            began = time.monotonic()
            while missing(text := browser.text()):
                if time.monotonic() > began + LIMIT_S:
                    sys.exit(f"the page lacks {missing(text)}:\n{text}")
                time.sleep(0.5)
            if folder:
                time.sleep(50)
                Path(folder, "page.png").write_bytes(browser.picture(1000, 660))
                Path(folder, "phone.png").write_bytes(browser.picture(500, 800))
            check_grouping(browser)
            browser.ask("DELETE", browser.session)
        finally:
            driver.kill()
            driver.wait()
    print("the page shows the system")


main(*sys.argv[1:])
