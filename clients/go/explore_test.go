package sordini

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// storedOnce tests a producer that has two bugs: no idempotence, and it ignores errors.
func storedOnce(t testing.TB) {
	broker := Start(t, orders)
	for _, value := range []byte("abc") {
		send(broker, value)
	}
	check(t, broker.Calm())
	values, err := broker.Values("orders")
	check(t, err)
	if len(values) != 3 {
		t.Fatalf("stored %v", values)
	}
}

func TestEachBugIsListedAndItsFaultsFileReplaysIt(t *testing.T) {
	_, output := observe(t, func(t testing.TB) {
		Explore(t, Options{Seeds: 6, Seed: 2, KeepGoing: true}, storedOnce)
	})
	contains(t, output, "has 2 distinct failures", "(at explore_test.go:20)",
		"without idempotence", "never retried")
	files := regexp.MustCompile(`SORDINI_FAULTS=(.*)`).FindAllStringSubmatch(output, -1)
	if len(files) != 2 || filepath.Ext(files[1][1]) != ".toml" {
		t.Fatal(output)
	}
	t.Setenv("SORDINI_FAULTS", files[1][1])
	_, output = observe(t, func(t testing.TB) { Explore(t, Options{Seeds: 9}, storedOnce) })
	contains(t, output, "failed with the faults file, of which 1 fault fired")
}

func TestEachRunHasItsOwnCleanupsAndContext(t *testing.T) {
	var events []string
	failed, output := observe(t, func(t testing.TB) {
		Explore(t, Options{Seeds: 2}, func(t testing.TB) {
			check(t, t.Context().Err())
			broker := Start(t, Spec{})
			t.Cleanup(func() {
				check(t, broker.Calm())
				events = append(events, "last")
			})
			t.Cleanup(func() { events = append(events, t.Context().Err().Error()) })
		})
	})
	contains(t, output, "no fault fired")
	if !failed || !slices.Equal(events, slices.Repeat([]string{"context canceled", "last"}, 2)) {
		t.Fatal(failed, events)
	}
}

func TestAPanicFailsAndASkipEndsTheExploration(t *testing.T) {
	for _, options := range []Options{{}, {Seeds: 5}} {
		failed, output := observe(t, func(t testing.TB) {
			Explore(t, options, func(t testing.TB) { Start(t, Spec{}); panic("no luck") })
		})
		contains(t, output, "panic: no luck", "No findings")
		runs := 0
		skipFailed, _ := observe(t, func(t testing.TB) {
			Explore(t, options, func(t testing.TB) { runs++; t.Skip("not today") })
		})
		if !failed || skipFailed || runs != 1 {
			t.Fatal(failed, skipFailed, runs)
		}
	}
}

func TestWrongOptionsAreRejectedBeforeTheTestRuns(t *testing.T) {
	rejects := func(options Options, expected string) {
		_, output := observe(t, func(inner testing.TB) {
			Explore(inner, options, func(testing.TB) { t.Error("it ran") })
		})
		contains(t, output, expected)
	}
	rejects(Options{Faults: "missing.toml"}, "missing.toml")
	rejects(Options{Faults: "."}, "not a file")
	rejects(Options{Faults: "go.mod"}, "invalid faults file")
	rejects(Options{Faults: "go.mod", Seed: 1}, "cannot be combined")
	t.Setenv("SORDINI_KEEP_GOING", "maybe")
	rejects(Options{}, "SORDINI_KEEP_GOING must be")
	t.Setenv("SORDINI_SEEDS", "many")
	rejects(Options{}, "SORDINI_SEEDS must be")
}
