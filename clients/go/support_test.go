package sordini

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("expected %q in:\n%s", part, text)
		}
	}
}

// observe runs a user's test, and returns whether it failed and all that it logged.
func observe(t *testing.T, test func(t testing.TB)) (bool, string) {
	t.Setenv("SORDINI_OUTPUT", t.TempDir())
	observer := &run{TB: t}
	// In a struct of its own, so that Start takes it for a real test.
	observer.execute(func(t testing.TB) { test(struct{ testing.TB }{t}) })
	return observer.Failed(), strings.Join(observer.output, "\n")
}

func pack(fields ...any) (data []byte) {
	for _, field := range fields {
		if text, ok := field.(string); ok {
			data = append(data, pack(int16(len(text)), []byte(text))...)
		} else {
			data, _ = binary.Append(data, binary.BigEndian, field)
		}
	}
	return data
}

// ask is the smallest Kafka client. It returns the response, or nil if there is none.
func ask(broker *Broker, key, version int16, body []byte) []byte {
	connection, err := net.Dial("tcp", broker.Addresses()[0])
	if err != nil {
		return nil
	}
	defer connection.Close()
	request := pack(key, version, int32(1), "app", body)
	_, _ = connection.Write(pack(int32(len(request)), request))
	var length int32
	if binary.Read(connection, binary.BigEndian, &length) != nil {
		return nil
	}
	response := make([]byte, length)
	if _, err := io.ReadFull(connection, response); err != nil {
		return nil
	}
	return response
}

func apiVersions(broker *Broker) bool { return ask(broker, 18, 0, nil) != nil }

// send writes a value to orders without idempotence. It retries as clients do, and ignores
// UNKNOWN_SERVER_ERROR.
func send(broker *Broker, value byte) {
	now := time.Now().UnixMilli()
	record := []byte{14, 0, 0, 0, 1, 2, value, 0}
	checked := pack(int16(0), int32(0), now, now, int64(-1), int16(-1), int32(-1), int32(1), record)
	sum := crc32.Checksum(checked, crc32.MakeTable(crc32.Castagnoli))
	batch := pack(int64(0), int32(len(checked)+9), int32(-1), int8(2), sum, checked)
	body := pack(int16(-1), int16(-1), int32(30_000), int32(1), "orders", int32(1), int32(0),
		int32(len(batch)), batch)
	for {
		if response := ask(broker, 0, 3, body); response != nil {
			if code := int16(binary.BigEndian.Uint16(response[24:])); code <= 0 {
				return
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
}
