"""Steers the requests of Schemathesis past the first 404, keeps them short, and records them."""

import json
import zlib

import schemathesis

RULES = ["mail", "plans", "bucket", "slots", "monthly"]


def choose_rule(name):
    """Replaces most valid names with that of a real rule. The choice depends only on the name."""
    if not isinstance(name, str) or not 1 <= len(name) <= 128 or name in RULES:
        return name
    choice = zlib.crc32(name.encode(errors="replace")) % 11
    return name if choice == 10 else RULES[choice % len(RULES)]


def adjust(value):
    if isinstance(value, list):
        for item in value:
            adjust(item)
    elif isinstance(value, dict):
        if "rule" in value:
            value["rule"] = choose_rule(value["rule"])
        # A valid wait can last 15 minutes.
        if type(value.get("waitMs")) in (int, float) and 20 < value["waitMs"] <= 900_000:
            value["waitMs"] = 20
        for name in ("all", "requests", "clients"):
            adjust(value.get(name))


@schemathesis.hook
def before_call(ctx, case, kwargs):
    for part in (case.body, case.query, case.path_parameters):
        adjust(part)


@schemathesis.hook
def after_call(ctx, case, response):
    request = response.request
    call = {"route": case.operation.label, "status": response.status_code, "request": f"{request.path_url} {request.body!r}"}
    with open("calls.jsonl", "a") as file:
        print(json.dumps(call), file=file)
