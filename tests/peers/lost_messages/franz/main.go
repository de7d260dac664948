// The members that use franz-go. ../libraries.py describes the protocol.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const pace = 500 * time.Millisecond

// A stop ends only the polls: the work at hand is finished.
var always = context.Background()

type member struct {
	name, workload, group string
	running               context.Context
}

func main() {
	stops := map[string]context.CancelFunc{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		if words[0] == "start" {
			running, stop := context.WithCancel(always)
			stops[words[1]] = stop
			go member{words[1], words[2], words[3], running}.run()
		} else {
			stops[words[1]]()
		}
	}
}

func (m member) run() {
	work := m.consume
	switch m.workload {
	case "produce":
		work = m.produce
	case "transactions":
		work = m.transact
	}
	if err := work(); err != nil {
		fmt.Printf("failed %s %q\n", m.name, err)
	}
	fmt.Println("stopped", m.name)
}

func (m member) options() []kgo.Opt {
	options := []kgo.Opt{
		kgo.SeedBrokers(os.Args[1]),
		kgo.ClientID(m.name),
		kgo.DefaultProduceTopic("out"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, func() string {
			return m.name + " "
		})),
	}
	switch m.workload {
	case "produce":
		return options
	case "share":
		return append(options, kgo.ConsumeTopics("in"), kgo.ShareGroup(m.group))
	case "transactions":
		options = append(options, kgo.TransactionalID(m.name))
	case "consumer":
		options = append(options, kgo.ServerSideBalancer())
	}
	return append(options,
		kgo.ConsumeTopics("in"),
		kgo.ConsumerGroup(m.group),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(pace),
	)
}

func (m member) report(records []*kgo.Record) {
	for _, record := range records {
		fmt.Println("work", m.name, record.Partition, string(record.Value))
	}
}

// Errors of a poll are informational: the client goes on by itself.
func (m member) records(fetches kgo.Fetches) []*kgo.Record {
	if err := fetches.Err(); err != nil && m.running.Err() == nil {
		fmt.Fprintln(os.Stderr, m.name, err)
	}
	return fetches.Records()
}

func (m member) produce() error {
	client, err := kgo.NewClient(m.options()...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ; m.running.Err() == nil; time.Sleep(pace) {
		now := strconv.AppendInt(nil, time.Now().UnixMilli(), 10)
		records := []*kgo.Record{{Partition: 0, Value: now}, {Partition: 1, Value: now}}
		if err := client.ProduceSync(always, records...).FirstErr(); err != nil {
			return err
		}
		m.report(records)
	}
	return nil
}

func (m member) consume() error {
	client, err := kgo.NewClient(m.options()...)
	if err != nil {
		return err
	}
	defer client.Close()
	for m.running.Err() == nil {
		records := m.records(client.PollFetches(m.running))
		if len(records) == 0 {
			continue
		}
		if m.workload == "share" {
			client.MarkAcks(kgo.AckAccept, records...)
			err = client.FlushAcks(always)
		} else {
			err = client.CommitUncommittedOffsets(always)
		}
		if err == nil {
			m.report(records)
		}
	}
	return nil
}

func (m member) transact() error {
	session, err := kgo.NewGroupTransactSession(m.options()...)
	if err != nil {
		return err
	}
	defer session.Close()
	for m.running.Err() == nil {
		records := m.records(session.PollFetches(m.running))
		if len(records) == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		var copies []*kgo.Record
		for _, record := range records {
			copies = append(copies, &kgo.Record{Partition: record.Partition, Value: record.Value})
		}
		isProduced := session.ProduceSync(always, copies...).FirstErr() == nil
		isCommitted, err := session.End(always, kgo.TransactionEndTry(isProduced))
		if err != nil {
			return err
		}
		if isCommitted {
			m.report(records)
		}
	}
	return nil
}
