"""Reaches a limit through the client that openapi-python-client generates."""

import os

from onecount import AuthenticatedClient
from onecount.api.clients import inspect, unblock
from onecount.api.counting import limit
from onecount.models import BatchError, ClientRequest, Decision, ErrorCode, LimitBatch, LimitRequest


def connect(variable):
    return AuthenticatedClient(base_url=os.environ["ONECOUNT_URL"], token=os.environ[variable])


service, operator = connect("ONECOUNT_TOKEN"), connect("ADMIN_TOKEN")
request = LimitRequest(rule="mail", key="python")

decisions = [limit.sync(client=service, body=request).decision for _ in range(4)]
assert [one.success for one in decisions] == [True, True, True, False], decisions
assert [one.remaining for one in decisions] == [2, 1, 0, 0], decisions
assert decisions[-1].retry_after > 0 and decisions[-1].reason == "limit", decisions

batch = LimitBatch(requests=[request, LimitRequest(rule="mial", key="python")])
rejected, failed = limit.sync(client=service, body=batch).decisions
assert isinstance(rejected, Decision) and not rejected.success, rejected
assert isinstance(failed, BatchError) and failed.error.code == ErrorCode.UNKNOWN_RULE, failed

client = ClientRequest(rule="mail", key="python")
assert unblock.sync(client=service, body=client).code == ErrorCode.FORBIDDEN
assert inspect.sync(client=operator, body=client).accounts[0].count == 3
assert unblock.sync(client=operator, body=client).found is True
