// Reaches a limit through the client that oapi-codegen generates.
package main

import (
	"context"
	"log"
	"net/http"
	"os"

	"example/onecount"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func expect(condition bool, response []byte) {
	if !condition {
		log.Panicf("unexpected response: %s", response)
	}
}

func connect(variable string) *onecount.ClientWithResponses {
	authorize := func(_ context.Context, request *http.Request) error {
		request.Header.Set("Authorization", "Bearer "+os.Getenv(variable))
		return nil
	}
	return must(onecount.NewClientWithResponses(os.Getenv("ONECOUNT_URL"), onecount.WithRequestEditorFn(authorize)))
}

func main() {
	ctx := context.Background()
	service, operator := connect("ONECOUNT_TOKEN"), connect("ADMIN_TOKEN")

	var body onecount.LimitBody
	must(0, body.FromLimitRequest(onecount.LimitRequest{Rule: "mail", Key: "go"}))
	for sent, remaining := range []int64{2, 1, 0, 0} {
		response := must(service.LimitWithResponse(ctx, body))
		expect(response.JSON200 != nil, response.Body)
		decision := must(response.JSON200.AsDecisionResult()).Decision
		expect(decision.Success == (sent < 3) && *decision.Remaining == remaining, response.Body)
		expect(decision.Success == (decision.RetryAfter == 0), response.Body)
	}

	client := onecount.ClientRequest{Rule: "mail", Key: "go"}
	refused := must(service.UnblockWithResponse(ctx, client))
	expect(*refused.ApplicationproblemJSON403.Code == "forbidden", refused.Body)
	inspected := must(operator.InspectWithResponse(ctx, client))
	expect(inspected.JSON200.Accounts[0].Count == 3, inspected.Body)
	unblocked := must(operator.UnblockWithResponse(ctx, client))
	expect(*unblocked.JSON200.Found, unblocked.Body)
}
