// The Go client for the tests in Python: each line of input is a call as JSON, and each line of output its outcome.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"sync"
	"time"

	"daos/control"
)

// request has the names of the Python client's methods and arguments.
type request struct {
	control.PoolSpec
	Call, Path, Pool, Principal string
	Entries, Names              []string
	Recursive, Force            bool
	TimeoutS                    float64 `json:"timeout_s"`
	// Calls to make at once.
	Requests []request
}

type outcome struct {
	Result any            `json:"result"`
	Error  *control.Error `json:"error"`
}

var client *control.Client

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	input.DisallowUnknownFields()
	for input.More() {
		var r request
		if err := input.Decode(&r); err != nil {
			log.Fatal(err)
		}
		if err := output.Encode(r.outcome()); err != nil {
			log.Fatal(err)
		}
	}
}

func (r request) outcome() outcome {
	ctx := context.Background()
	if r.TimeoutS > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(r.TimeoutS*float64(time.Second)))
		defer cancel()
	}
	result, err := r.run(ctx)
	done := outcome{Result: result}
	if err != nil && (!errors.As(err, &done.Error) || !errors.Is(err, done.Error.Code)) {
		log.Fatalf("an error without a code: %v", err)
	}
	if errors.Is(err, control.DerTimedout) != errors.Is(err, context.DeadlineExceeded) {
		log.Fatalf("only one of DER_TIMEDOUT and context.DeadlineExceeded: %v", err)
	}
	return done
}

func (r request) run(ctx context.Context) (any, error) {
	switch r.Call {
	case "load_config", "open":
		config, err := control.LoadConfig(r.Path)
		if err == nil && r.Call == "open" {
			client, err = control.NewClient(config)
			return nil, err
		}
		hosts, _ := config.Hosts()
		return []any{config.Name, hosts, config.AllowInsecure, config.CACert, config.Cert, config.Key}, err
	case "at_once":
		return atOnce(r.Requests), nil
	case "query_system":
		return client.QuerySystem(ctx, r.Ranks...)
	case "query_leader":
		return client.QueryLeader(ctx)
	case "health":
		return client.Health(ctx)
	case "create_pool":
		return client.CreatePool(ctx, r.PoolSpec)
	case "list_pools":
		return client.ListPools(ctx)
	case "query_pool":
		return client.QueryPool(ctx, r.Pool)
	case "destroy_pool":
		return nil, client.DestroyPool(ctx, r.Pool, control.DestroyOptions{Recursive: r.Recursive, Force: r.Force})
	case "get_pool_properties":
		return client.GetPoolProperties(ctx, r.Pool, r.Names...)
	case "set_pool_properties":
		return nil, client.SetPoolProperties(ctx, r.Pool, r.Properties)
	case "get_pool_acl":
		return client.GetPoolACL(ctx, r.Pool)
	case "overwrite_pool_acl":
		return client.OverwritePoolACL(ctx, r.Pool, r.Entries...)
	case "update_pool_acl":
		return client.UpdatePoolACL(ctx, r.Pool, r.Entries...)
	case "delete_pool_acl":
		return client.DeletePoolACL(ctx, r.Pool, r.Principal)
	}
	return nil, errors.New("unknown call " + r.Call)
}

func atOnce(requests []request) []outcome {
	outcomes := make([]outcome, len(requests))
	var group sync.WaitGroup
	for at := range requests {
		group.Add(1)
		go func(at int) {
			defer group.Done()
			outcomes[at] = requests[at].outcome()
		}(at)
	}
	group.Wait()
	return outcomes
}
