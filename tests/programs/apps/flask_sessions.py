"""A shop that keeps baskets in Flask-Session. The browser retries after a broken connection."""

import os

import flask
import flask_session
import redis
from rounds import retried, rounds, say

store = redis.Redis.from_url(os.environ["REDIS_URL"])
app = flask.Flask(__name__)
app.config.update(SESSION_TYPE="redis", SESSION_REDIS=store, TESTING=True)
flask_session.Session(app)


@app.put("/basket/<int:item>")
def add(item):
    flask.session["basket"] = sorted({*flask.session.get("basket", ()), item})
    return flask.session["basket"]


@app.post("/logout")
def log_out():
    flask.session.clear()
    return ""


browser = app.test_client()
for number in rounds():
    basket = retried(lambda: browser.put(f"/basket/{number}"), redis.ConnectionError).json
    assert basket == list(range(1, number + 1)), basket
[key] = store.keys("session:*")
assert store.ttl(key) > 0
browser.post("/logout")
assert not store.exists(key)
say(f"{number} items, none lost")
