package sordini

import (
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

var orders = Spec{Topics: []string{"orders:1"}}

func TestRecordsKeepBytesAndNulls(t *testing.T) {
	broker, second := Start(t, Spec{Topics: []string{"orders:2"}}), 1
	headers := map[string][]byte{"text": []byte("ü"), "binary": {255}, "null": nil}
	check(t, broker.ProduceRecords("orders",
		NewRecord{Key: []byte{255, 0}, Value: []byte{}, Headers: headers, Partition: &second},
		NewRecord{Partition: &second}))
	records, err := broker.Records("orders")
	check(t, err)
	for index := range records {
		records[index].Timestamp = time.Time{}
	}
	expected := []Record{
		{Partition: 1, Key: []byte{255, 0}, Value: []byte{}, Headers: headers},
		{Partition: 1, Offset: 1, Headers: map[string][]byte{}},
	}
	if !reflect.DeepEqual(records, expected) {
		t.Fatalf("%#v", records)
	}
	contains(t, broker.WaitForGroup("g", 0, "orders").Error(), "a lag of 2")
	check(t, broker.Reset())
	check(t, broker.WaitForGroup("g", time.Minute, "orders"))

	var refused *Refused
	if err := broker.Produce("no/such", "a"); !errors.As(err, &refused) || refused.Status != 400 {
		t.Fatal(err)
	}
}

func TestFaultsHitAsOftenAsTheySay(t *testing.T) {
	broker := Start(t, Spec{})
	match := Match{API: []string{"ApiVersions"}, Client: "a*"}
	for times, expected := range map[int]int{0: 1, 2: 2, Always: 3} {
		fault, err := broker.Inject(Fault{Match: match, Do: Disconnect, Nth: 2, Times: times})
		check(t, err)
		for range 4 {
			apiVersions(broker)
		}
		if hits, err := fault.Hits(time.Second); hits != expected {
			t.Fatal(times, hits, err)
		}
		check(t, fault.End())
	}
	effects := []Effect{CutResponse, Silence, Restart, Error("NOT_COORDINATOR"), Throttle(64),
		Delay(time.Microsecond), Perform(Action{"do": "crash"})}
	for _, effect := range effects {
		match := Match{API: []string{"Produce"}, Acks: "1", Records: true}
		_, err := broker.Inject(Fault{Match: match, Do: effect, After: true, For: time.Second})
		check(t, err)
	}
	_, err := broker.Inject(Fault{Match: Match{API: []string{"Prodce"}}, Do: Silence})
	contains(t, err.Error(), "unknown API")
	if lines, err := broker.Log(10); len(lines) != 2 || lines[0]["api"] != "ApiVersions" {
		t.Fatal(lines, err)
	}
}

func TestASecuredClusterGoesOnWithoutANode(t *testing.T) {
	users := map[string]string{"admin": "secret"}
	broker := Start(t, Spec{Topics: []string{"orders:1:3"}, Nodes: 3, Users: users})
	check(t, errors.Join(broker.MoveLeader("orders", 0), broker.Cut(1), broker.Heal()))
	check(t, errors.Join(broker.Stop(2), broker.Produce("orders", "a")))
	nodes, err := broker.Nodes()
	if err != nil || !nodes[0].Running || nodes[1].Running || len(broker.Addresses()) != 3 {
		t.Fatal(nodes, err)
	}
	check(t, errors.Join(broker.Start(2), broker.Crash(3), broker.Calm()))
	if values, err := broker.Values("orders"); len(values) != 1 {
		t.Fatal(values, err)
	}
}

func TestARestartCallbackRunsAndItsFailureFailsTheTest(t *testing.T) {
	failed, output := observe(t, func(t testing.TB) {
		broker, calls := Start(t, Spec{}), 0
		check(t, broker.OnRestart("app", func() error {
			if calls++; calls == 2 {
				panic("no luck")
			}
			return nil
		}))
		_, err := broker.Inject(Fault{Do: Restart, Times: 2})
		check(t, err)
		t.Log(apiVersions(broker), apiVersions(broker), apiVersions(broker))
	})
	contains(t, output, "false false true", "the restart callback failed: panic: no luck")
	if !failed {
		t.Fatal("it passed")
	}
}

func TestAFailingTestNamesItsBugAlthoughItClosedTheBroker(t *testing.T) {
	_, output := observe(t, func(t testing.TB) {
		broker := Start(t, orders)
		_, err := broker.Inject(Fault{Do: Disconnect, After: true})
		check(t, err)
		send(broker, 'a')
		report, err := broker.Report()
		check(t, errors.Join(err, broker.Close()))
		t.Error(report.Bugs[0].Kind, report.Bugs[0].Offsets, len(report.StoredTwice))
	})
	contains(t, output, "no_idempotence [[1 1]] 1", "Likely bug: duplicates from a producer")
	_, path, _ := strings.Cut(output, "Timeline: ")
	page, err := os.ReadFile(path)
	check(t, err)
	contains(t, string(page), "<html")
}

func TestAMissingBinaryIsNamed(t *testing.T) {
	t.Setenv("SORDINI_BINARY", "/no/such/file")
	_, err := Binary()
	contains(t, err.Error(), "SORDINI_BINARY is not an executable file")
}
