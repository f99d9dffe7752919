package main

import (
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

func TestHostNameOfSeveralMachines(t *testing.T) {
	first := api.Worker{State: "idle", Address: "10.0.0.1:1"}
	for second, isOne := range map[api.Worker]bool{
		{State: "idle", Address: "10.0.0.1:2"}:  true,
		{State: "idle", Address: "127.0.0.1:2"}: true,
		{State: "away", Address: "10.0.0.2:1"}:  true,
		{State: "idle", Address: "10.0.0.2:1"}:  false,
	} {
		if err := checkOneMachine("ubuntu", []api.Worker{first, second}); (err == nil) != isOne {
			t.Errorf("with %s at %s: %v", second.State, second.Address, err)
		}
	}
}
