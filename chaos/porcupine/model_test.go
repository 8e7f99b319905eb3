package main

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestHistories(t *testing.T) {
	call := func(op, id string, offset int, atMs float64) event {
		return event{Op: op, ID: id, Offset: offset, Outcome: "ok", FromMs: atMs, ToMs: atMs + 10}
	}
	a, b := call("stored", "a", 0, 0), call("stored", "b", 1, 0)
	commit := call("commit-offset", "", 5, 0)
	open := commit
	open.Outcome = "unknown"
	for name, history := range map[string]struct {
		linearizable bool
		events       []event
	}{
		"sends that overlap": {true, []event{call("send", "b", 1, 0), call("send", "a", 0, 5), a, b}},
		"a swap":             {false, []event{call("send", "b", 1, 0), call("send", "a", 0, 20), a, b}},
		"a loss":             {false, []event{call("send", "a", 0, 0), call("send", "b", 1, 20), a}},
		"a late commit":      {true, []event{open, call("read-offset", "", 0, 20), call("read-offset", "", 5, 40)}},
		"a stale read":       {false, []event{commit, call("read-offset", "", 0, 20)}},
	} {
		linearizable := true
		for _, calls := range objectsOf(history.events) {
			linearizable = linearizable && porcupine.CheckOperations(model, calls)
		}
		if linearizable != history.linearizable {
			t.Errorf("%s: linearizable is %v", name, linearizable)
		}
	}
}
