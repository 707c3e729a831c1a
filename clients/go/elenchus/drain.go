package elenchus

import (
	"fmt"
	"reflect"
	"time"
)

const (
	defaultStallTime = 15 * time.Second
	pollIntervalMax  = 200 * time.Millisecond
)

// Drain waits until backlog returns 0, an empty slice or an empty map, for as long as the backlog
// shrinks. It returns what is left, or the first error.
//
// If nothing leaves the backlog for as long as stalled, where 0 means 15 s, Drain reports the violation
// stalled-backlog, with any operations in it. If the backlog still shrinks when the check's time is
// nearly up, Drain returns an error, and the check is unknown unless it has found a violation.
func Drain[B any](trial *Trial, stalled time.Duration, backlog func() (B, error)) (B, error) {
	if stalled == 0 {
		stalled = defaultStallTime
	}
	var before backlogSnapshot
	var items encoder
	for shrunkAt := time.Now(); ; time.Sleep(min(pollIntervalMax, stalled/4)) {
		left, err := backlog()
		if err != nil {
			return left, err
		}
		now := snapshotOf(left, &items)
		if now.size <= 0 {
			return left, nil
		}
		if before.size == 0 || now.hasShrunkSince(before) {
			shrunkAt = time.Now()
		}
		if time.Since(shrunkAt) >= stalled {
			reason := fmt.Sprintf("the backlog has not shrunk for %g s, and has %d left", stalled.Seconds(), now.size)
			trial.Report("stalled-backlog", reason, now.operations...)
			return left, nil
		}
		if !time.Now().Before(trial.deadline) {
			err := fmt.Errorf("the backlog was still draining, with %d left; raise the check's timeout", now.size)
			trial.lock.Lock()
			defer trial.lock.Unlock()
			trial.stillDraining = err
			return left, err
		}
		before = now
	}
}

type backlogSnapshot struct {
	size       int
	items      map[string]bool
	operations []Operation
}

func snapshotOf(backlog any, items *encoder) backlogSnapshot {
	snapshot := backlogSnapshot{items: map[string]bool{}}
	add := func(item reflect.Value) {
		snapshot.size++
		snapshot.items[string(items.encode(item.Interface()))] = true
		if operation, isOperation := item.Interface().(Operation); isOperation {
			snapshot.operations = append(snapshot.operations, operation)
		}
	}
	switch value := reflect.ValueOf(backlog); {
	case value.CanInt():
		snapshot.size = int(value.Int())
	case value.CanUint():
		snapshot.size = int(value.Uint())
	case value.Kind() == reflect.Slice:
		for i := 0; i < value.Len(); i++ {
			add(value.Index(i))
		}
	case value.Kind() == reflect.Map:
		for _, key := range value.MapKeys() {
			add(key)
		}
	default:
		stopf("the backlog is a %T; return an integer, a slice or a map", backlog)
	}
	return snapshot
}

// hasShrunkSince also notices an item that has left while a new one has arrived.
func (s backlogSnapshot) hasShrunkSince(before backlogSnapshot) bool {
	for item := range before.items {
		if !s.items[item] {
			return true
		}
	}
	return s.size < before.size
}
