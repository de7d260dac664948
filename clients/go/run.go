package sordini

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
)

// A run is the testing.TB of one run of a test. It keeps failures to itself, because a real test
// cannot pass again once it has failed. Other methods, such as TempDir, are the real test's.
type run struct {
	testing.TB
	exploration string
	files       string
	ctx         context.Context

	mutex    sync.Mutex
	brokers  []*Broker
	cleanups []func()
	helpers  map[string]bool
	// output has all lines, and errors those of failures.
	output, errors       []string
	location             string
	hasFailed, isSkipped bool
}

// execute runs the test, ends its restart callbacks, and then runs its cleanups.
func (r *run) execute(test func(testing.TB)) {
	ctx, cancel := context.WithCancel(r.TB.Context())
	r.ctx, r.helpers = ctx, map[string]bool{}
	r.attempt(func() { test(r) })
	cancel()
	for _, broker := range locked(r, func() []*Broker { return r.brokers }) {
		if err := broker.EndRestarts(); err != nil {
			r.record("", err.Error(), true)
		}
	}
	for cleanup := r.nextCleanup(); cleanup != nil; cleanup = r.nextCleanup() {
		r.attempt(cleanup)
	}
}

// attempt runs a step on its own goroutine, which FailNow and SkipNow end.
func (r *run) attempt(step func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if value := recover(); value != nil {
				r.record("", fmt.Sprintf("panic: %v\n%s", value, debug.Stack()), true)
			}
		}()
		step()
	}()
	<-done
}

func locked[T any](r *run, read func() T) T {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return read()
}

func (r *run) nextCleanup() func() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if len(r.cleanups) == 0 {
		return nil
	}
	last := r.cleanups[len(r.cleanups)-1]
	r.cleanups = r.cleanups[:len(r.cleanups)-1]
	return last
}

func (r *run) add(broker *Broker) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.brokers = append(r.brokers, broker)
}

func (r *run) record(location, text string, isFailure bool) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	text = strings.TrimSuffix(text, "\n")
	if location != "" {
		text = location + ": " + text
	}
	r.output = append(r.output, text)
	if isFailure {
		if len(r.errors) == 0 {
			r.location = location
		}
		r.errors, r.hasFailed = append(r.errors, text), true
	}
}

// callers returns the frames from the caller of a method of testing.TB outwards. depth counts the
// calls between that method and this function.
func callers(depth int) *runtime.Frames {
	counters := make([]uintptr, 64)
	return runtime.CallersFrames(counters[:runtime.Callers(3+depth, counters)])
}

// log records text with the innermost caller that is no helper. Methods call it directly.
func (r *run) log(text string, isFailure bool) {
	frames := callers(1)
	frame, hasMore := frames.Next()
	for hasMore && locked(r, func() bool { return r.helpers[frame.Function] }) {
		frame, hasMore = frames.Next()
	}
	r.record(fmt.Sprintf("%s:%d", filepath.Base(frame.File), frame.Line), text, isFailure)
}

func (r *run) Helper() {
	frame, _ := callers(0).Next()
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.helpers[frame.Function] = true
}

func (r *run) Cleanup(cleanup func()) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.cleanups = append(r.cleanups, cleanup)
}

func (r *run) Context() context.Context { return r.ctx }

func (r *run) Log(args ...any)                   { r.log(fmt.Sprintln(args...), false) }
func (r *run) Logf(format string, args ...any)   { r.log(fmt.Sprintf(format, args...), false) }
func (r *run) Error(args ...any)                 { r.log(fmt.Sprintln(args...), true) }
func (r *run) Errorf(format string, args ...any) { r.log(fmt.Sprintf(format, args...), true) }

func (r *run) Failed() bool  { return locked(r, func() bool { return r.hasFailed }) }
func (r *run) Skipped() bool { return locked(r, func() bool { return r.isSkipped }) }

func (r *run) Fail() {
	if !r.Failed() {
		r.log("failed", true)
	}
}

func (r *run) FailNow() {
	if !r.Failed() {
		r.log("failed", true)
	}
	runtime.Goexit()
}

func (r *run) Fatal(args ...any) {
	r.log(fmt.Sprintln(args...), true)
	runtime.Goexit()
}

func (r *run) Fatalf(format string, args ...any) {
	r.log(fmt.Sprintf(format, args...), true)
	runtime.Goexit()
}

func (r *run) SkipNow() {
	r.mutex.Lock()
	r.isSkipped = true
	r.mutex.Unlock()
	runtime.Goexit()
}

func (r *run) Skip(args ...any) {
	r.log(fmt.Sprintln(args...), false)
	r.SkipNow()
}

func (r *run) Skipf(format string, args ...any) {
	r.log(fmt.Sprintf(format, args...), false)
	r.SkipNow()
}
