package sordini

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

const nameLength = 150

// Start starts a broker that lasts until the end of the test. If the test fails, it logs the
// broker's report and saves its timeline. Within [Explore], the broker gets the run's faults.
func Start(t testing.TB, spec Spec) *Broker {
	t.Helper()
	current, _ := t.(*run)
	exploration, files := "", stem("", t.Name())
	if current != nil {
		exploration, files = current.exploration, current.files
	}
	broker, err := create(spec, exploration)
	if err != nil {
		t.Fatal(err)
	}
	if current != nil {
		current.add(broker)
	}
	// The test may close the broker itself, and fail afterwards.
	history := sync.OnceValues(func() (string, string) { return broker.history() })
	if exploration == "" {
		broker.beforeClose = func() { history() }
	}
	t.Cleanup(func() {
		t.Helper()
		if err := broker.EndRestarts(); err != nil {
			t.Error(err)
		}
		// An exploration reports only on the run that it has shrunk.
		if t.Failed() && exploration == "" {
			report, timeline := history()
			if timeline != "" {
				report += save("Timeline", uniquePath(files, ".html"), timeline)
			}
			t.Logf("Sordini's report:\n%s", report)
		}
		broker.beforeClose = nil
		if err := broker.Close(); err != nil {
			t.Error(err)
		}
	})
	return broker
}

// history returns the text of the report, or why there is none, and the timeline.
func (b *Broker) history() (string, string) {
	report, err := b.Report()
	if err != nil {
		return fmt.Sprintf("No report: %v", err), ""
	}
	timeline, _ := b.Timeline()
	return report.Text, timeline
}

var unsafeInName = regexp.MustCompile(`[^\w.]+`)

// stem returns the path of a test's files, without a suffix.
func stem(directory, test string) string {
	if directory == "" {
		directory = os.Getenv("SORDINI_OUTPUT")
	}
	if directory == "" {
		directory = "sordini-failures"
	}
	name := strings.Trim(unsafeInName.ReplaceAllString(test, "-"), "-.")
	if name != test || len(name) > nameLength {
		// Names that differ only in what was dropped must not share a file.
		name = name[max(0, len(name)-nameLength):]
		name = fmt.Sprintf("%s-%08x", name, crc32.ChecksumIEEE([]byte(test)))
	}
	// A test runs in its package's directory, which need not be where the user is.
	if absolute, err := filepath.Abs(directory); err == nil {
		directory = absolute
	}
	return filepath.Join(directory, name)
}

var usedPaths sync.Map

// uniquePath numbers the files of a test with several brokers.
func uniquePath(files, suffix string) string {
	path := files + suffix
	for number := 2; ; number++ {
		if _, isUsed := usedPaths.LoadOrStore(path, true); !isUsed {
			return path
		}
		path = fmt.Sprintf("%s.%d%s", files, number, suffix)
	}
}

// save writes a file and returns a line about it. An I/O error must not hide the test's failure.
func save(label, path, text string) string {
	err := os.MkdirAll(filepath.Dir(path), 0o777)
	if err == nil {
		err = os.WriteFile(path, []byte(text), 0o666)
	}
	if err != nil {
		return fmt.Sprintf("%s: not saved (%v); choose a directory with SORDINI_OUTPUT", label, err)
	}
	return label + ": " + path
}
