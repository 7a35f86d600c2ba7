"""Usage: check.py DIRECTORY

Opens the built manual from disk in Chromium, and checks its links, images, diagrams and search. It must run in its own
network and PID namespace, which keeps the browser offline and ends it with this script.
"""

import json
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

TIMEOUT_SECONDS = 60
# A query, and a page that must be among its first five results.
SEARCHES = {
    "rotate gossip key": "encryption.html",
    "restore backup": "backup.html",
    "retry_join": "configuration.html",
    "zone_key": "dns.html",
    "leader election": "locks.html",
    "secure three server cluster": "production.html",
    "run script when key changes": "handlers.html",
    "cron job one host": "locks.html",
    "replace dead server": "troubleshooting.html",
    "drain": "services.html",
    "roll back": "upgrading.html",
}


class Browser:
    def __init__(self) -> None:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        self.driver = subprocess.Popen(["chromedriver", "--port=9515"], stdout=subprocess.PIPE, text=True)
        if not any("started successfully" in line for line in self.driver.stdout or ()):
            sys.exit("chromedriver did not start")
        self.url = "http://127.0.0.1:9515"
        options = {"args": ["--headless", "--no-sandbox", "--disable-dev-shm-usage", "--window-size=1400,1000"]}
        session = self.call("session", capabilities={"alwaysMatch": {"goog:chromeOptions": options}})
        self.url += f"/session/{session['sessionId']}"

    def call(self, command: str, **body: object) -> Any:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return json.load(opener.open(f"{self.url}/{command}", json.dumps(body).encode(), TIMEOUT_SECONDS))["value"]

    def select(self, selector: str, field: str) -> list[Any]:
        """A property of each matching element."""
        script = "return [...document.querySelectorAll(arguments[0])].map((it) => it[arguments[1]])"
        return self.call("execute/sync", script=script, args=[selector, field])

    def wait_for(self, selector: str, count: int = 1) -> bool:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while len(self.select(selector, "id")) < count:
            if time.monotonic() > deadline:
                return False
            time.sleep(0.05)
        return True

    def use(self, selector: str, action: str, **body: object) -> None:
        (element,) = self.call("element", using="css selector", value=selector).values()
        self.call(f"element/{element}/{action}", **body)


def check_pages(browser: Browser, root: Path) -> Iterator[str]:
    skipped = ("source", "404.html", "toc.html")
    pages = [page for page in sorted(root.rglob("*.html")) if page.relative_to(root).parts[0] not in skipped]
    anchors, links, all_diagrams = {}, {}, 0
    for page in pages:
        browser.call("url", url=page.as_uri())
        diagrams = page.read_text().count('class="language-mermaid"')
        all_diagrams += diagrams
        if not browser.wait_for(".diagram svg:has(.node)", diagrams):
            yield f"{page}: a diagram was not drawn"
        # This includes every image, font or script that failed to load.
        yield from (f"{page}: {it['message']}" for it in browser.call("se/log", type="browser") if it["level"] == "SEVERE")
        anchors[page] = set(browser.select("[id]", "id"))
        links |= {link: page for link in browser.select("a[href]", "href") if link.startswith("file:")}
    for link, page in links.items():
        path, anchor = Path(unquote(urlsplit(link).path)), unquote(urlsplit(link).fragment)
        if not path.is_relative_to(root) or not path.is_file() or (anchor and anchor not in anchors.get(path, ())):
            yield f"{page}: broken link to {link}"
    print(f"Checked {len(pages)} pages, {len(links)} link targets and {all_diagrams} diagrams")
    if not all_diagrams:
        yield "no page has a diagram"


def check_search(browser: Browser, root: Path) -> Iterator[str]:
    for query, expected in SEARCHES.items():
        browser.call("url", url=(root / "index.html").as_uri())
        browser.use("#mdbook-search-toggle", "click")
        browser.use("#mdbook-searchbar", "value", text=query)
        browser.wait_for("#mdbook-searchresults a")
        found = [Path(path).name for path in browser.select("#mdbook-searchresults a", "pathname")[:5]]
        if expected not in found:
            yield f"a search for {query!r} finds {found}, but not {expected}"


if __name__ == "__main__":
    chromium, manual = Browser(), Path(sys.argv[1]).resolve()
    sys.exit("\n".join([*check_pages(chromium, manual), *check_search(chromium, manual)]) or None)
