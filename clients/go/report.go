package sordini

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
)

// Report is what the broker saw go wrong.
type Report struct {
	// Bugs has the likely mistakes of the application.
	Bugs []Bug
	// Clean tells whether the lists of findings are empty.
	Clean                bool
	StoredTwice          []Finding `json:"stored_twice"`
	NeverStored          []Finding `json:"never_stored"`
	DeliveredTwice       []Finding `json:"delivered_twice"`
	CommittedUndelivered []Finding `json:"committed_undelivered"`
	AbortedDelivered     []Finding `json:"aborted_delivered"`
	RejectedCommits      []Finding `json:"rejected_commits"`
	OpenTransactions     []Finding `json:"open_transactions"`
	Faults               []ReportedFault
	UnfiredFaults        []ReportedFault `json:"unfired_faults"`
	// Incomplete says why findings may be missing.
	Incomplete []string
	Notes      []string
	// Text is all of this for people.
	Text string
}

// Finding has records or offsets of one partition that had the same trouble.
type Finding struct {
	Topic           string
	Partition       int
	Offsets         [][2]int64 // the first and the last of each range
	Count           int64
	Client          string
	Group           string
	TransactionalID string `json:"transactional_id"`
	Reason          string
	Line            int64 // of the request log
	Text            string
}

// Bug is a likely mistake of the application.
type Bug struct {
	Kind   string // such as no_idempotence
	Remedy string
	Finding
}

// ReportedFault is a fault that is or was installed.
type ReportedFault struct {
	Number int
	Fault  map[string]any
	Hits   int
}

// Report compares what clients sent, received and committed with what the partitions hold.
func (b *Broker) Report() (Report, error) {
	var report Report
	err := b.api.at("report").get(&report)
	return report, err
}

// Timeline returns the report and the request log as a self-contained HTML page.
func (b *Broker) Timeline() (string, error) {
	var page []byte
	err := b.api.at("timeline").get(&page)
	return string(page), err
}

// Log returns the lines of the request log after the line with the number after.
func (b *Broker) Log(after int) ([]map[string]any, error) {
	var data []byte
	api := b.api.at("log").query(url.Values{"after": {strconv.Itoa(after)}})
	if err := api.get(&data); err != nil {
		return nil, err
	}
	var lines []map[string]any
	for text := range bytes.Lines(data) {
		var line map[string]any
		if err := json.Unmarshal(text, &line); err != nil {
			return nil, fmt.Errorf("sordini: the request log: %w", err)
		}
		lines = append(lines, line)
	}
	return lines, nil
}
