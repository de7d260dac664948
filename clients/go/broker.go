// Package sordini starts in-memory Kafka-compatible brokers for tests, and injects faults.
//
// [Start] gives a test a broker, and [Explore] reruns a test with faults drawn from seeds. The
// package needs the program sordini; see [Binary].
package sordini

import (
	"errors"
	"strings"
	"sync"
	"time"
)

// A server that others share cannot tell that this process was killed.
const externalTTL = time.Hour

// Spec describes a broker. The zero value is one node without topics.
type Spec struct {
	// Topics to create, each as NAME[:PARTITIONS[:REPLICAS[:POLICY]]].
	Topics []string `json:"topics,omitempty"`
	// Nodes is the size of the cluster, 1 to 9.
	Nodes int `json:"nodes,omitempty"`
	// Config has Kafka's broker keys, with strings, numbers or booleans.
	Config map[string]any `json:"config,omitempty"`
	// Users has the passwords of SASL users.
	Users map[string]string `json:"users,omitempty"`
	// Spare has patterns of client IDs that no fault hits.
	Spare []string `json:"spare,omitempty"`
	// Seed decides which requests a fault with a Chance hits.
	Seed uint64 `json:"seed,omitempty"`
	// Faults is the text of a faults file.
	Faults string `json:"faults,omitempty"`
	// Console opens an HTTP port with the console, the schema registry and the REST proxy.
	Console bool `json:"console,omitempty"`
	// TTL is the time after which the broker is deleted.
	TTL time.Duration `json:"-"`
}

// Broker is a broker or cluster on free ports. Any goroutine may call its methods.
type Broker struct {
	// Bootstrap has the addresses of all nodes, separated by commas.
	Bootstrap string
	// Console is the URL of the HTTP port, if the Spec asked for one.
	Console string

	api resource
	// beforeClose runs while the broker still exists.
	beforeClose func()
	closeOnce   sync.Once

	mutex          sync.Mutex
	applications   []*application
	restartFailure error
}

// Node is a node of a broker.
type Node struct {
	ID        int
	Bootstrap string
	Listeners map[string]string // the address of each listener, by its name
	Running   bool
}

// New starts a broker that the caller closes, as in TestMain. It gets no drawn faults.
func New(spec Spec) (*Broker, error) { return create(spec, "") }

func create(spec Spec, exploration string) (*Broker, error) {
	api, err := root()
	if err != nil {
		return nil, err
	}
	if spec.TTL == 0 && isExternal() {
		spec.TTL = externalTTL
	}
	request := struct {
		Spec
		TTL         string `json:"ttl,omitempty"`
		Exploration string `json:"exploration,omitempty"`
	}{spec, duration(spec.TTL), exploration}
	var created struct{ URL, Bootstrap, Console string }
	brokers := api.at("brokers")
	if err := brokers.post(request, &created); err != nil {
		return nil, err
	}
	api = brokers.follow(created.URL)
	return &Broker{Bootstrap: created.Bootstrap, Console: created.Console, api: api}, nil
}

// Addresses returns the addresses of all nodes.
func (b *Broker) Addresses() []string { return strings.Split(b.Bootstrap, ",") }

// URL returns the broker's URL in the control API.
func (b *Broker) URL() string { return string(b.api) }

// Nodes returns the nodes as they are now.
func (b *Broker) Nodes() ([]Node, error) {
	var shown struct{ Nodes []Node }
	err := b.api.get(&shown)
	return shown.Nodes, err
}

// Reset returns the broker to its initial state on the same ports, without restart callbacks.
func (b *Broker) Reset() error {
	return errors.Join(b.EndRestarts(), b.api.at("reset").post(nil, nil))
}

// Close deletes the broker. It also returns the failure of a restart callback.
func (b *Broker) Close() (err error) {
	b.closeOnce.Do(func() {
		err = b.EndRestarts()
		if b.beforeClose != nil {
			b.beforeClose()
		}
		err = errors.Join(err, b.api.delete())
	})
	return err
}
