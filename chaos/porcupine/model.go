package main

import (
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// The state is a number: the length of a queue, or the offset of a consumer group.
var model = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, op, offset any) (bool, any) {
		switch op {
		case "send":
			return offset == state, state.(int) + 1
		case "commit-offset":
			return true, max(state.(int), offset.(int))
		default:
			return offset == state, state
		}
	},
}

// A call without a response may take effect at any later time.
func operation(call event, offset int, isOver bool) porcupine.Operation {
	end := int64(math.MaxInt64)
	if isOver {
		end = int64(call.ToMs * 1000)
	}
	return porcupine.Operation{Input: call.Op, Output: offset, Call: int64(call.FromMs * 1000), Return: end}
}

// Groups the calls by object: one per queue, and one for the consumer offset.
func objectsOf(events []event) map[string][]porcupine.Operation {
	// Receipts do not name the queue: the final read does.
	places := map[string][]event{}
	wasRead := map[int]bool{}
	for _, one := range events {
		if one.Op == "stored" && !slices.Contains(places[one.ID], one) {
			places[one.ID] = append(places[one.ID], one)
		} else if one.Op == "read-offset" && one.Outcome == "ok" {
			wasRead[one.Offset] = true
		}
	}
	objects := map[string][]porcupine.Operation{}
	add := func(name string, call event, offset int, isOver bool) {
		objects[name] = append(objects[name], operation(call, offset, isOver))
	}
	for _, call := range events {
		isOk := call.Outcome == "ok"
		switch {
		// Delayed messages and transactions enter their queues after their calls.
		case call.Op == "send" && call.DueMs == nil && call.Outcome != "refused":
			found := places[call.ID]
			if isOk && !slices.ContainsFunc(found, func(place event) bool { return place.Offset == call.Offset }) {
				add("sends missing at the offset in their receipt", call, -1, true)
			}
			// Each copy is one attempt of the SDK. Which attempt got the response is unknown.
			for _, place := range found {
				add(place.Workload+" "+place.Queue, call, place.Offset, isOk && len(found) == 1)
			}
		case call.Op == "read-offset" && isOk:
			add("offset", call, call.Offset, true)
		// A commit without a response matters only if it is the first of a value that was read.
		// Each additional one would double the search.
		case call.Op == "commit-offset" && (isOk || wasRead[call.Offset]):
			delete(wasRead, call.Offset)
			add("offset", call, call.Offset, isOk)
		}
	}
	return objects
}
