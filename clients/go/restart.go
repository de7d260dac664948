package sordini

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

const (
	restartPoll = 10 * time.Second
	// How long the end of a test waits for a callback that is still running.
	callbackTimeout = time.Minute
)

// ErrRestart is wrapped by the error for a restart callback that failed or did not return.
var ErrRestart = errors.New("sordini: the restart callback failed")

// An application is the registration of a restart callback.
type application struct {
	api    resource
	cancel context.CancelFunc
	done   chan struct{}
}

// OnRestart lets restart faults hit the client IDs that match a pattern, such as "billing*".
// The callback runs on another goroutine. It must kill the application and start it again.
func (b *Broker) OnRestart(client string, callback func() error) error {
	var created struct{ URL string }
	request := map[string]string{"client": client}
	if err := b.api.at("applications").post(request, &created); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	app := &application{api: b.api.follow(created.URL), cancel: cancel, done: make(chan struct{})}
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.applications = append(b.applications, app)
	go func() {
		defer close(app.done)
		for ctx.Err() == nil {
			err := b.serveRestart(ctx, app.api, callback)
			if err != nil && ctx.Err() == nil && !hasStatus(err, http.StatusNotFound) {
				b.failRestart(err)
			}
			if err != nil {
				return
			}
		}
	}()
	return nil
}

func (b *Broker) serveRestart(ctx context.Context, app resource, callback func() error) error {
	var due struct{ URL string }
	err := app.at("restart").query(waitFor(restartPoll)).call(ctx, http.MethodGet, nil, &due)
	if err != nil || due.URL == "" {
		return err
	}
	if ctx.Err() == nil && b.failedRestart() == nil {
		if err := isolated(callback); err != nil {
			b.failRestart(err)
		}
	}
	return app.follow(due.URL).delete()
}

// isolated calls a function that may panic, or end its goroutine as t.Fatal does.
func isolated(work func() error) error {
	result := make(chan error)
	go func() {
		err := errors.New("it ended its goroutine")
		defer func() {
			if value := recover(); value != nil {
				err = fmt.Errorf("panic: %v", value)
			}
			result <- err
		}()
		err = work()
	}()
	return <-result
}

func (b *Broker) failRestart(cause error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.restartFailure == nil {
		b.restartFailure = fmt.Errorf("%w: %w", ErrRestart, cause)
	}
}

func (b *Broker) failedRestart() error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.restartFailure
}

// EndRestarts waits for running callbacks and prevents further calls. It returns the failure of a
// callback, once.
func (b *Broker) EndRestarts() error {
	b.mutex.Lock()
	applications := b.applications
	b.applications = nil
	b.mutex.Unlock()
	for _, app := range applications {
		app.cancel()
		select {
		case <-app.done:
		case <-time.After(callbackTimeout):
			b.failRestart(fmt.Errorf("it took over %s", callbackTimeout))
		}
		_ = app.api.delete() // the broker may be gone
	}
	b.mutex.Lock()
	defer b.mutex.Unlock()
	failure := b.restartFailure
	b.restartFailure = nil
	return failure
}
