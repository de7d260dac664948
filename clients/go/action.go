package sordini

// Action has the fields of any action, such as {"do": "crash", "node": 2, "for": "1s"}.
type Action map[string]any

// Act performs an action. It returns when that has taken effect, with the server's account of it.
func (b *Broker) Act(action Action) (map[string]any, error) {
	var result map[string]any
	err := b.api.at("actions").post(action, &result)
	return result, err
}

func (b *Broker) act(action Action) error {
	_, err := b.Act(action)
	return err
}

// Stop shuts a node down in order.
func (b *Broker) Stop(node int) error { return b.act(Action{"do": "stop", "node": node}) }

// Start starts a node that is down.
func (b *Broker) Start(node int) error { return b.act(Action{"do": "start", "node": node}) }

// Crash cuts the power of a node, which loses unsynced data and restarts.
func (b *Broker) Crash(node int) error { return b.act(Action{"do": "crash", "node": node}) }

// Cut cuts a node off from its peers. Clients still reach it.
func (b *Broker) Cut(node int) error { return b.act(Action{"do": "cut", "node": node}) }

// Heal restores all links.
func (b *Broker) Heal() error { return b.act(Action{"do": "heal"}) }

// MoveLeader moves a partition's leadership to another replica.
func (b *Broker) MoveLeader(topic string, partition int) error {
	return b.act(Action{"do": "move_leader", "topic": topic, "partition": partition})
}

// MoveCoordinator moves a group's coordinator to another node.
func (b *Broker) MoveCoordinator(group string) error {
	return b.act(Action{"do": "move_coordinator", "group": group})
}

// Calm removes all faults, repairs the cluster, and waits until every partition has a leader.
func (b *Broker) Calm() error { return b.act(Action{"do": "calm"}) }
