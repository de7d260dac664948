package sordini

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

// The timeout is longer than any wait that the server grants. The transport uses no proxy.
var client = &http.Client{Transport: &http.Transport{}, Timeout: 11 * time.Minute}

// Refused is the error for a request that the server rejected.
type Refused struct {
	Status  int    // the HTTP status
	Message string // the cause
}

func (r *Refused) Error() string { return "sordini: " + r.Message }

func hasStatus(err error, status int) bool {
	var refused *Refused
	return errors.As(err, &refused) && refused.Status == status
}

// A resource is the URL of something in the control API.
type resource string

func (r resource) at(segments ...string) resource {
	for _, segment := range segments {
		r += resource("/" + url.PathEscape(segment))
	}
	return r
}

func (r resource) query(values url.Values) resource {
	return r + resource("?"+values.Encode())
}

// follow returns the resource at a response's URL. The server does not know of mapped ports.
func (r resource) follow(target string) resource {
	root, _, _ := strings.Cut(string(r), "/v1/")
	_, path, _ := strings.Cut(target, "/v1/")
	return resource(root + "/v1/" + path)
}

func (r resource) get(result any) error {
	return r.call(context.Background(), http.MethodGet, nil, result)
}

func (r resource) post(body, result any) error {
	return r.call(context.Background(), http.MethodPost, body, result)
}

// delete removes the resource, unless it is gone already.
func (r resource) delete() error {
	err := r.call(context.Background(), http.MethodDelete, nil, nil)
	if hasStatus(err, http.StatusNotFound) {
		return nil
	}
	return err
}

// call sends body as JSON, and decodes the response into result; a *[]byte gets it as it is.
func (r resource) call(ctx context.Context, method string, body, result any) error {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return fmt.Errorf("sordini: %w", err)
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, string(r), &content)
	if err != nil {
		return fmt.Errorf("sordini: %w", err)
	}
	request.Header.Set("Content-Type", "application/json")
	if token := os.Getenv("SORDINI_TEST_TOKEN"); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("sordini: %w; is `sordini test` running there?", err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return fmt.Errorf("sordini: %s %s: %w", method, r, err)
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		var reason struct{ Error string }
		if json.Unmarshal(data, &reason) != nil || reason.Error == "" {
			reason.Error = fmt.Sprintf("%s %s: %s %s", method, r, response.Status, data)
		}
		return &Refused{Status: response.StatusCode, Message: reason.Error}
	}
	if raw, ok := result.(*[]byte); ok {
		*raw = data
	} else if result != nil && len(data) > 0 {
		if err := json.Unmarshal(data, result); err != nil {
			return fmt.Errorf("sordini: the response to %s %s: %w", method, r, err)
		}
	}
	return nil
}

// duration formats a time for the API, rounded up to milliseconds. Zero gives "".
func duration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return fmt.Sprintf("%dms", (d + time.Millisecond - 1).Milliseconds())
}

func waitFor(d time.Duration) url.Values {
	return url.Values{"wait": {fmt.Sprintf("%dms", max(d, 0).Milliseconds())}}
}
