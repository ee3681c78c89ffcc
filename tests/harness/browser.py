"""Drives the web console in headless Chromium. Controls are found by their labels, as a user finds them."""

import os
import re
import shutil
import unittest

from harness.cluster import Cluster
from harness.process import free_port
from harness.wait import wait_until

try:
    from selenium import webdriver
    from selenium.common.exceptions import ElementClickInterceptedException, StaleElementReferenceException
    from selenium.webdriver.chrome.service import Service
    from selenium.webdriver.common.keys import Keys
    from selenium.webdriver.support.select import Select
except ImportError:
    webdriver = None  # Test discovery imports this module even where only the core tests' packages are installed.

TIMEOUT_S = 30
DESKTOP = (1360, 900)
PHONE = (375, 740)
FLAGS = ("--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
         "--force-prefers-reduced-motion")

FIND_CONTROL = """
    const [selector, name, within] = arguments;
    const names = (control) => [control.ariaLabel, control.innerText, ...[...control.labels ?? []].map((label) => label.innerText)];
    const found = [...document.querySelectorAll(`:is(${within}) :is(${selector})`)].find(
        (control) => control.checkVisibility() && !control.disabled && names(control).some((text) => text?.trim() === name));
    found?.scrollIntoView({block: 'center'});
    return found;"""
FOREIGN_REQUESTS = """
    return performance.getEntriesByType('resource').map((entry) => entry.name)
        .filter((url) => !url.startsWith(location.origin + '/') && !url.startsWith('data:'));"""


def enable_console(node):
    """Gives a stopped node an admin port, as `node.admin_port`, and returns the node."""
    node.admin_port = free_port()
    node.set_option("admin-port", node.admin_port)
    return node


def console_cluster(size, directives=None):
    """Returns a cluster, not yet started, in which every node serves the console."""
    cluster = Cluster(size, directives)
    for node in cluster.nodes:
        enable_console(node)
    return cluster


class Browser:
    """One Chromium with an empty profile. Raises SkipTest if it is not installed."""

    def __init__(self, *flags):
        chromium = shutil.which("chromium") or shutil.which("chromium-browser")
        chromedriver = shutil.which("chromedriver")
        if not (webdriver and chromium and chromedriver):
            raise unittest.SkipTest("browser tests need chromium, chromium-driver and python3-selenium")
        options = webdriver.ChromeOptions()
        options.binary_location = chromium
        for flag in FLAGS + flags:
            options.add_argument(flag)
        if os.geteuid() == 0:
            options.add_argument("--no-sandbox")  # Chromium refuses to run its sandbox as root.
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(service=Service(chromedriver, port=free_port()), options=options)
        self._allowed_errors = []
        self.resize(*DESKTOP)

    def close(self):
        self.driver.quit()

    def reset(self):
        """Leaves the page, and forgets its login, settings and errors."""
        self.driver.execute_script("if (location.protocol.startsWith('http')) { sessionStorage.clear(); localStorage.clear(); }")
        self.driver.get("about:blank")
        self.driver.get_log("browser")
        self._allowed_errors = []
        self.resize(*DESKTOP)

    def open(self, node, route=""):
        self.driver.get(f"http://{node.host}:{node.admin_port}/#{route}")
        self.wait_for("h1")

    def resize(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def login(self, user, password):
        """Logs in, even if the cluster does not require it, and waits for success."""
        if not self.texts(".login"):
            self.click("Log in")
        self.fill("User", user)
        self.fill("Password", password)
        self.click("Log in")
        self.wait_for_text("Log out")

    def click(self, name, within="body"):
        """Waits for an enabled link or button with this text or label, and clicks it."""
        def clicked():
            try:
                self._control("a, button, summary, input, [role=button]", name, within).click()
                return True
            except (StaleElementReferenceException, ElementClickInterceptedException):
                return False  # The page was updated after the search, and no click was sent.
        self._wait(clicked, TIMEOUT_S, f"'{name}' can be clicked")

    def fill(self, label, text):
        self._control("input, textarea", label).send_keys(Keys.CONTROL, "a", Keys.NULL, Keys.DELETE, text)

    def choose(self, label, option):
        Select(self._control("select", label)).select_by_visible_text(option)

    def press(self, *keys):
        """Presses keys, such as "TAB" or "ENTER", and returns the element that then has the focus."""
        webdriver.ActionChains(self.driver).send_keys(*(getattr(Keys, key) for key in keys)).perform()
        return self.driver.switch_to.active_element

    def texts(self, css):
        """Returns the text of each element that matches, without waiting."""
        return self.driver.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map((each) => each.innerText ?? each.textContent)", css)

    def text(self, css="body"):
        return "\n".join(self.texts(css))

    def wait_for(self, css, timeout_s=TIMEOUT_S):
        """Waits for an element and returns it."""
        return self._wait(lambda: self.driver.find_elements("css selector", css), timeout_s, f"the page has {css}")[0]

    def wait_for_text(self, text, css="body", timeout_s=TIMEOUT_S):
        self._wait(lambda: text in self.text(css), timeout_s, f"{css} shows '{text}'")

    def allow_errors(self, pattern):
        """Accepts matching messages until the next reset. Chromium itself logs each failed request."""
        self._allowed_errors.append(pattern)

    def errors(self):
        """Returns the unexpected errors and warnings in the JavaScript console since the last call."""
        messages = [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] in ("SEVERE", "WARNING")]
        return [text for text in messages if not any(re.search(pattern, text) for pattern in self._allowed_errors)]

    def foreign_requests(self):
        """Returns the URLs that the page has loaded from other origins."""
        return self.driver.execute_script(FOREIGN_REQUESTS)

    def _control(self, selector, name, within="body"):
        return self._wait(lambda: self.driver.execute_script(FIND_CONTROL, selector, name, within), TIMEOUT_S,
                          f"the page has a control named '{name}'")

    def _wait(self, condition, timeout_s, what):
        try:
            return wait_until(condition, timeout_s, what)
        except TimeoutError as error:
            raise AssertionError(f"{error}\nErrors: {self.errors()}\nThe page shows:\n{self.text()[:3000]}") from None


class BrowserTest(unittest.TestCase):
    """Tests that share a browser. Each fails if the page logs an error or loads from another origin."""

    @classmethod
    def setUpClass(cls):
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def tearDown(self):
        try:
            self.assertEqual(self.browser.errors(), [])
            self.assertEqual(self.browser.foreign_requests(), [])
        finally:
            self.browser.reset()

    def start_cluster(self, size, directives=None):
        """Starts a cluster that lasts until the end of the test."""
        cluster = console_cluster(size, directives)
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster
