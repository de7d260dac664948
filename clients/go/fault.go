package sordini

import (
	"strconv"
	"time"
)

// Effect is what a fault does to a request.
type Effect struct{ value any }

// The effects without an argument.
var (
	// Disconnect closes the connection without a response.
	Disconnect = Effect{"disconnect"}
	// CutResponse closes the connection in the middle of the response. It needs After.
	CutResponse = Effect{"cut"}
	// Silence sends nothing more on the connection, but keeps it open.
	Silence = Effect{"silence"}
	// Restart holds the request while the callback of [Broker.OnRestart] runs.
	Restart = Effect{"restart"}
)

// Error responds with a Kafka error, such as NOT_ENOUGH_REPLICAS.
func Error(name string) Effect { return Effect{map[string]any{"error": name}} }

// Delay holds the request or its response.
func Delay(d time.Duration) Effect { return Effect{map[string]any{"delay": duration(d)}} }

// Throttle limits the connection in both directions.
func Throttle(bytesPerSecond int) Effect {
	return Effect{map[string]any{"throttle": strconv.Itoa(bytesPerSecond)}}
}

// Perform holds the request while an action runs, whose omitted targets come from the request.
func Perform(action Action) Effect { return Effect{map[string]any{"action": action}} }

// Match selects requests. A zero field matches all, and in names * stands for any text.
type Match struct {
	API             []string `json:"api,omitempty"` // Kafka's names, such as Produce
	Node            int      `json:"node,omitempty"`
	Client          string   `json:"client,omitempty"`
	Topic           string   `json:"topic,omitempty"`
	Partition       *int     `json:"partition,omitempty"`
	Group           string   `json:"group,omitempty"`
	TransactionalID string   `json:"transactional_id,omitempty"`
	Records         bool     `json:"records,omitempty"` // records were stored or are returned
	Acks            string   `json:"acks,omitempty"`    // "all", "1" or "0"
}

// Always as [Fault.Times] hits every matching request.
const Always = -1

// Fault interferes with matching requests. By default it hits each client's next one.
type Fault struct {
	Match Match
	Do    Effect
	// After makes it strike when the broker has handled the request, instead of before.
	After bool
	// Nth is the first matching request to hit, counted per client ID.
	Nth int
	// Times is the number of requests to hit per client ID, or Always.
	Times int
	// Chance is the probability that each of them is hit; by default 1.
	Chance float64
	// Total limits the hits over all clients.
	Total int
	// For makes it an outage, which hits every matching request for this long.
	For  time.Duration
	Note string
}

// ActiveFault is an injected fault.
type ActiveFault struct{ api resource }

// Inject installs a fault.
func (b *Broker) Inject(fault Fault) (*ActiveFault, error) {
	request := struct {
		Match  Match   `json:"match"`
		Do     any     `json:"do,omitempty"`
		When   string  `json:"when,omitempty"`
		Nth    int     `json:"nth,omitempty"`
		Times  int     `json:"times"`
		Chance float64 `json:"chance,omitempty"`
		Total  int     `json:"total,omitempty"`
		For    string  `json:"for,omitempty"`
		Note   string  `json:"note,omitempty"`
	}{
		Match: fault.Match, Do: fault.Do.value, Nth: fault.Nth, Times: fault.Times,
		Chance: fault.Chance, Total: fault.Total, For: duration(fault.For), Note: fault.Note,
	}
	if fault.After {
		request.When = "after"
	}
	switch fault.Times {
	case 0:
		request.Times = 1
	case Always:
		request.Times = 0
	}
	var created struct{ URL string }
	if err := b.api.at("faults").post(request, &created); err != nil {
		return nil, err
	}
	return &ActiveFault{b.api.follow(created.URL)}, nil
}

// Hits returns how often the fault has hit. It waits up to wait for the first hit.
func (f *ActiveFault) Hits(wait time.Duration) (int, error) {
	var shown struct{ Hits int }
	err := f.api.query(waitFor(wait)).get(&shown)
	return shown.Hits, err
}

// End removes the fault.
func (f *ActiveFault) End() error { return f.api.delete() }
