package sordini

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// NewRecord is a record to store. A nil key, value or header value is null.
type NewRecord struct {
	Key, Value []byte
	Headers    map[string][]byte
	// Partition is chosen by the key, as by the Java client, if it is nil.
	Partition *int
}

// Record is a stored record. A nil key, value or header value is null.
type Record struct {
	Partition  int
	Offset     int64
	Timestamp  time.Time
	Key, Value []byte
	Headers    map[string][]byte
}

// wireRecord has data either as text or, like any []byte in JSON, as Base64.
type wireRecord struct {
	Partition     *int               `json:"partition,omitempty"`
	Offset        int64              `json:"offset,omitempty"`
	Timestamp     int64              `json:"timestamp,omitempty"`
	Key           *string            `json:"key,omitempty"`
	Value         *string            `json:"value,omitempty"`
	Headers       map[string]*string `json:"headers,omitempty"`
	KeyBase64     []byte             `json:"key_base64"`
	ValueBase64   []byte             `json:"value_base64"`
	HeadersBase64 map[string][]byte  `json:"headers_base64,omitempty"`
}

type wireRecords struct {
	Records []wireRecord `json:"records"`
}

// Produce stores records with these values, untouched by faults.
func (b *Broker) Produce(topic string, values ...string) error {
	records := make([]NewRecord, len(values))
	for index, value := range values {
		records[index].Value = []byte(value)
	}
	return b.ProduceRecords(topic, records...)
}

// ProduceRecords stores records, untouched by faults.
func (b *Broker) ProduceRecords(topic string, records ...NewRecord) error {
	all := make([]wireRecord, len(records))
	for index, record := range records {
		all[index] = wireRecord{
			Partition: record.Partition, KeyBase64: record.Key, ValueBase64: record.Value,
			Headers: map[string]*string{}, HeadersBase64: map[string][]byte{},
		}
		for name, value := range record.Headers {
			if value == nil {
				all[index].Headers[name] = nil
			} else {
				all[index].HeadersBase64[name] = value
			}
		}
	}
	return b.api.at("topics", topic, "records").post(wireRecords{all}, nil)
}

// Records returns what a read_committed consumer gets, by partition and offset.
func (b *Broker) Records(topic string) ([]Record, error) { return b.read(topic, "read_committed") }

// UncommittedRecords returns all records, including those of aborted and open transactions.
func (b *Broker) UncommittedRecords(topic string) ([]Record, error) {
	return b.read(topic, "read_uncommitted")
}

// Values returns the values of [Broker.Records].
func (b *Broker) Values(topic string) ([]string, error) {
	records, err := b.Records(topic)
	var values []string
	for _, record := range records {
		values = append(values, string(record.Value))
	}
	return values, err
}

func (b *Broker) read(topic, isolation string) ([]Record, error) {
	var all wireRecords
	api := b.api.at("topics", topic, "records").query(url.Values{"isolation": {isolation}})
	if err := api.get(&all); err != nil {
		return nil, err
	}
	either := func(text *string, binary []byte) []byte {
		if text != nil {
			return []byte(*text)
		}
		return binary
	}
	records := make([]Record, len(all.Records))
	for index, one := range all.Records {
		headers := map[string][]byte{}
		for name, text := range one.Headers {
			headers[name] = either(text, nil)
		}
		for name, binary := range one.HeadersBase64 {
			headers[name] = binary
		}
		records[index] = Record{
			Partition: *one.Partition, Offset: one.Offset, Timestamp: time.UnixMilli(one.Timestamp),
			Key: either(one.Key, one.KeyBase64), Value: either(one.Value, one.ValueBase64),
			Headers: headers,
		}
	}
	return records, nil
}

// WaitForGroup waits until a group has committed all records of these topics; by default, of those
// that it has subscribed to or committed. A failing restart callback ends the wait.
func (b *Broker) WaitForGroup(group string, timeout time.Duration, topics ...string) error {
	deadline := time.Now().Add(timeout)
	for {
		// Short waits, so that a failed restart does not cost the whole timeout.
		begin := time.Now()
		wait := min(deadline.Sub(begin), time.Second).Truncate(time.Millisecond)
		query := waitFor(wait)
		query.Set("topics", strings.Join(topics, ","))
		var shown struct{ Lag int64 }
		problem := b.api.at("groups", group, "lag").query(query).get(&shown)
		// A group that has not subscribed yet is refused at the end of the wait.
		isEarly := hasStatus(problem, http.StatusBadRequest) && time.Since(begin) >= wait
		if problem != nil && !isEarly {
			return problem
		}
		if shown.Lag > 0 {
			problem = fmt.Errorf("sordini: group %s still has a lag of %d", group, shown.Lag)
		}
		if err := b.failedRestart(); err != nil || problem == nil {
			return err
		}
		if !time.Now().Before(deadline) {
			return fmt.Errorf("%w (waited for %s)", problem, timeout)
		}
	}
}
