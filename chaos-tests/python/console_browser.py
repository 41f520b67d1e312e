"""Drives the console in headless Chromium."""

import pathlib
import shutil

from console_client import ENDPOINT, link
from ecs_client import until
from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.by import By

DESKTOP, PHONE = (1440, 900), (375, 740)


class Browser:
    """A signed-in browser. As a context manager, it fails if a page threw an error or violated the security policy."""

    def __init__(self, credentials=None, endpoint=ENDPOINT):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for argument in ("headless", "no-sandbox", "disable-gpu", "disable-dev-shm-usage", "no-proxy-server", "hide-scrollbars"):
            options.add_argument(f"--{argument}")
        options.accept_insecure_certs = True
        options.set_capability("goog:loggingPrefs", {"browser": "SEVERE"})
        self.driver = webdriver.Chrome(options, webdriver.ChromeService(shutil.which("chromedriver")))
        self.endpoint = endpoint
        try:
            self.resize(*DESKTOP)
            self.link = link(credentials, endpoint)
            self.driver.get(self.link)
            self.wait_for("Overview", "h1")
        except BaseException:
            self.driver.quit()
            raise

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        try:
            assert failure or not (errors := self.errors()), errors
        finally:
            self.driver.quit()

    def errors(self):
        """Returns the errors since the last call, except for failed requests."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["source"] != "network"]

    def open(self, path):
        """Opens `/ui/PATH`."""
        self.driver.get(f"{self.endpoint}/ui/{path}")

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def find(self, selector):
        return self.driver.find_element(By.CSS_SELECTOR, selector)

    def count(self, selector):
        return self.run("return document.querySelectorAll(arguments[0]).length", selector)

    def text(self, selector="main"):
        """Returns the text of all visible matches."""
        script = "return [...document.querySelectorAll(arguments[0])].filter(e => e.checkVisibility()).map(e => e.innerText)"
        return "\n".join(self.run(script, selector))

    def until(self, description, condition, timeout_s=40):
        """Polls a condition, also across navigations."""

        def attempt():
            try:
                return condition()
            except WebDriverException:
                return False

        return until(description, attempt, timeout_s)

    def wait_for(self, text, selector="main"):
        self.until(f"{selector} shows {text!r}", lambda: text in self.text(selector))

    def click(self, text, selector="main a, main button"):
        """Clicks the first match that has exactly this text."""
        script = "return [...document.querySelectorAll(arguments[0])].find(e => e.innerText?.trim() === arguments[1])"
        self.until(f"{text!r} is clicked", lambda: (found := self.run(script, selector, text)) and not found.click())

    def press(self, *keys):
        ActionChains(self.driver).send_keys(*keys).perform()

    def resize(self, width, height):
        self.size = (width, height)
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)

    def prefer(self, scheme):
        """Sets the system's colour scheme to `light` or `dark`."""
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})

    def overflows(self):
        return self.run("return document.documentElement.scrollWidth > innerWidth")

    def screenshot(self, path, height_max=2400):
        """Saves the whole page as a PNG file."""
        size = self.size
        self.resize(size[0], min(self.run("return document.documentElement.scrollHeight"), height_max))
        pathlib.Path(path).write_bytes(self.driver.get_screenshot_as_png())
        self.resize(*size)
