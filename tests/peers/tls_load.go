// The client of tls.py: connections that speak TLS, each with one Produce request under way.
//
//	go run tls_load.go HOST:PORT AUTHORITY.pem TOPIC CONNECTIONS BYTES SECONDS
//
// It prints how many requests a second were answered without an error. TOPIC has a partition for each connection.
package main

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// A record batch (magic 2) with one record of so many random bytes.
func batch(size int) []byte {
	value := make([]byte, size)
	rand.Read(value)
	record := binary.AppendVarint([]byte{0, 0, 0, 1}, int64(size)) // attributes, time, offset, no key
	record = append(append(record, value...), 0)
	now := uint64(time.Now().UnixMilli())
	body := append([]byte{0, 0}, 0, 0, 0, 0) // attributes, last offset
	body = binary.BigEndian.AppendUint64(body, now)
	body = binary.BigEndian.AppendUint64(body, now)
	body = append(body, bytes.Repeat([]byte{0xff}, 14)...) // no producer
	body = append(body, 0, 0, 0, 1)
	body = append(binary.AppendVarint(body, int64(len(record))), record...)
	head := binary.BigEndian.AppendUint32(make([]byte, 8), uint32(len(body)+9))
	head = append(head, 0, 0, 0, 0, 2)
	crc := crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))
	return append(binary.BigEndian.AppendUint32(head, crc), body...)
}

// A Produce request of version 3 with acks=all.
func request(topic string, partition int, records []byte) []byte {
	text := func(to []byte, text string) []byte {
		return append(binary.BigEndian.AppendUint16(to, uint16(len(text))), text...)
	}
	body := text([]byte{0, 0, 0, 3, 0, 0, 0, 0}, "tls")
	body = append(body, 0xff, 0xff, 0xff, 0xff, 0, 0, 0x75, 0x30, 0, 0, 0, 1)
	body = append(text(body, topic), 0, 0, 0, 1)
	body = binary.BigEndian.AppendUint32(body, uint32(partition))
	body = binary.BigEndian.AppendUint32(body, uint32(len(records)))
	body = append(body, records...)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func main() {
	broker, topic := os.Args[1], os.Args[3]
	pem, err := os.ReadFile(os.Args[2])
	must(err)
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(pem)
	var numbers [3]int
	for n := range numbers {
		numbers[n], err = strconv.Atoi(os.Args[4+n])
		must(err)
	}
	connections, size, seconds := numbers[0], numbers[1], numbers[2]
	records := batch(size)
	var answered atomic.Int64
	var ready, done sync.WaitGroup
	begin := make(chan struct{})
	var until time.Time
	for n := range connections {
		link, err := tls.Dial("tcp", broker, &tls.Config{RootCAs: authority, ServerName: "localhost"})
		must(err)
		frame := request(topic, n, records)
		ready.Add(1)
		done.Add(1)
		go func() {
			defer done.Done()
			ready.Done()
			<-begin
			length := make([]byte, 4)
			for time.Now().Before(until) {
				_, err := link.Write(frame)
				must(err)
				_, err = io.ReadFull(link, length)
				must(err)
				answer := make([]byte, binary.BigEndian.Uint32(length))
				_, err = io.ReadFull(link, answer)
				must(err)
				// Correlation id, topics, name, partitions, partition: then the error.
				if code := binary.BigEndian.Uint16(answer[4+4+2+len(topic)+4+4:]); code != 0 {
					must(fmt.Errorf("the broker answers with error %d", code))
				}
				answered.Add(1)
			}
		}()
	}
	ready.Wait()
	until = time.Now().Add(time.Duration(seconds) * time.Second)
	close(begin)
	done.Wait()
	fmt.Printf("%.1f\n", float64(answered.Load())/float64(seconds))
}
