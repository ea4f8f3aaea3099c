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


def check_faults(browser):
    """A cause has one card with its remedy and all its effects. The worst come first, in colours, and a phone shows all of them."""
    remedy = f"run `dmg storage replace nvme --old-uuid {'0' * 90}`"
    faults = [("log", "", "notice"), ("clock", "", "warning"), ("host_down", "", "warning"), ("rank_down", "host_down: x", "warning"),
              ("targets_out", "rank_down: x", "error")]
    common = {"subject": "x", "age_s": 1, "detail": "<b>`<i>` `", "remedy": remedy}
    conditions = [{**common, "kind": kind, "cause": cause, "severity": severity} for kind, cause, severity in faults]
    script = """showHealth(arguments[0]);
        const page = document.documentElement;
        return [page.scrollWidth - page.clientWidth, [...by('conditions').children].map(card => ({
            severity: card.querySelector('.badge').textContent,
            colour: getComputedStyle(card.querySelector('.badge')).backgroundColor,
            texts: [...card.querySelectorAll('dd')].map(it => it.textContent),
            narrowest: Math.min(...[...card.querySelectorAll('dd')].map(it => it.clientWidth)),
        }))]"""
    browser.picture(500, 800)
    request = {"script": script, "args": [{"status": "error", "conditions": conditions}]}
    overflow, cards = browser.ask("POST", f"{browser.session}/execute/sync", request)
    assert [card["severity"] for card in cards] == ["error", "warning", "notice"], cards
    assert len({card["colour"] for card in cards}) == 3, cards
    assert cards[0]["texts"] == ["<b><i> `", "rank_down: x; targets_out: x", remedy.replace("`", "")], cards
    assert overflow == 0 and min(card["narrowest"] for card in cards) > 400, (overflow, cards)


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
            check_faults(browser)
            browser.ask("DELETE", browser.session)
        finally:
            driver.kill()
            driver.wait()
    print("the page shows the system")


main(*sys.argv[1:])
