package sordini

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

// The server limits the size of a request.
const (
	messageBytes = 4000
	faultsBytes  = 1 << 20
)

// Options says which faults [Explore] injects. Without Seeds, Seed and Faults, the test runs once
// with only its own faults. Any of the variables SORDINI_SEEDS, SORDINI_SEED and SORDINI_FAULTS
// replaces all three.
type Options struct {
	// Seeds is the number of seeds to explore.
	Seeds uint64
	// Seed is the one seed to explore or, with Seeds, the first.
	Seed uint64
	// Faults is the path of a faults file to run the test with, once.
	Faults string
	// NoShrink reports a failure with all faults that fired.
	NoShrink bool
	// KeepGoing runs all seeds, and lists each distinct failure; or SORDINI_KEEP_GOING=1.
	KeepGoing bool
	// TransientOnly draws only faults that clients retry; or SORDINI_TRANSIENT_ONLY=1.
	TransientOnly bool
	// Output is where failures save files; by default SORDINI_OUTPUT, or sordini-failures.
	Output string
}

// An outcome is the server's response to the result of a run.
type outcome struct {
	Done, Passed             bool
	Progress, Text, Timeline string
	FaultsFile               string `json:"faults_file"`
	Failures                 []outcome
}

// Explore runs test once for each seed, and shrinks the faults of a failure. The brokers that test
// gets from [Start] have the faults. Each run has its own failures, cleanups and context, and t
// fails only with the result.
func Explore(t testing.TB, options Options, test func(t testing.TB)) {
	t.Helper()
	request, err := options.request()
	if err != nil {
		t.Fatal(err)
	}
	files := stem(options.Output, t.Name())
	if request == nil {
		only := &run{TB: t, files: files}
		only.execute(test)
		only.passOn()
		return
	}
	request["name"] = t.Name()
	api, err := root()
	var created struct{ ID, URL string }
	if err == nil {
		err = api.at("explorations").post(request, &created)
	}
	if err != nil {
		t.Fatal(err)
	}
	exploration := api.at("explorations").follow(created.URL)
	defer func() { _ = exploration.delete() }() // the result stands
	var next outcome
	for isFirst := true; !next.Done; isFirst = false {
		current := &run{TB: t, exploration: created.ID, files: files}
		current.execute(test)
		if isFirst && current.Skipped() && !current.Failed() {
			current.passOn()
		}
		if err := exploration.at("results").post(current.result(), &next); err != nil {
			t.Fatalf("The exploration broke off: %v", err)
		}
		if !next.Done && testing.Verbose() {
			t.Log(next.Progress)
		}
	}
	if !next.Passed {
		t.Fatal(next.describe(files, request["faults"] != nil))
	}
	t.Log(next.Text)
}

// result returns what the server is told about a finished run.
func (r *run) result() map[string]any {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	message := strings.TrimPrefix(strings.Join(r.errors, "\n"), r.location+": ")
	message = message[:min(len(message), messageBytes)]
	if r.location != "" {
		message += "\n(at " + r.location + ")"
	}
	return map[string]any{"passed": !r.hasFailed, "message": message, "location": r.location}
}

// passOn gives the real test the output and the result of a finished run.
func (r *run) passOn() {
	r.TB.Helper()
	if output := locked(r, func() string { return strings.Join(r.output, "\n") }); output != "" {
		r.TB.Log(output)
	}
	if r.Failed() {
		r.TB.FailNow()
	} else if r.Skipped() {
		r.TB.SkipNow()
	}
}

// describe saves the files of each failure, and returns the text for the user.
func (o outcome) describe(files string, isReplay bool) string {
	lines := []string{o.Text}
	if len(o.Failures) < 2 {
		lines = append(lines, o.save(files, isReplay)...)
	} else {
		for index, failure := range o.Failures {
			lines = append(lines, fmt.Sprintf("Failure %d:", index+1))
			lines = append(lines, failure.save(fmt.Sprintf("%s.%d", files, index+1), isReplay)...)
		}
	}
	return strings.Join(lines, "\n")
}

func (o outcome) save(files string, isReplay bool) (lines []string) {
	if o.Timeline != "" {
		lines = append(lines, save("Timeline", files+".html", o.Timeline))
	}
	if o.FaultsFile != "" && !isReplay {
		lines = append(lines, save("Faults", files+".toml", o.FaultsFile),
			"Replay: run this test with SORDINI_FAULTS="+files+".toml")
	}
	return lines
}

// request returns the body that creates the exploration, or nil for a run without one.
func (o Options) request() (map[string]any, error) {
	if err := o.readEnvironment(); err != nil {
		return nil, err
	}
	request := map[string]any{"keep_going": o.KeepGoing, "transient_only": o.TransientOnly}
	if o.NoShrink {
		request["shrink"] = false
	}
	switch {
	case o.Faults != "" && (o.Seeds != 0 || o.Seed != 0):
		return nil, errors.New("sordini: a faults file cannot be combined with seeds")
	case o.Faults != "":
		text, err := readFaults(o.Faults)
		request["faults"] = text
		return request, err
	case o.Seeds != 0:
		request["seeds"], request["first"] = o.Seeds, max(o.Seed, 1)
	case o.Seed != 0:
		request["seed"] = o.Seed
	default:
		return nil, nil
	}
	return request, nil
}

func (o *Options) readEnvironment() (err error) {
	seeds, seed := os.Getenv("SORDINI_SEEDS"), os.Getenv("SORDINI_SEED")
	if faults := os.Getenv("SORDINI_FAULTS"); seeds+seed+faults != "" {
		o.Seeds, o.Seed, o.Faults = 0, 0, faults
	}
	if seeds != "" {
		if o.Seeds, err = strconv.ParseUint(seeds, 10, 64); err != nil {
			return fmt.Errorf("sordini: SORDINI_SEEDS must be a whole number, not %s", seeds)
		}
	}
	if seed != "" {
		if o.Seed, err = strconv.ParseUint(seed, 10, 64); err != nil || o.Seed == 0 {
			return fmt.Errorf("sordini: SORDINI_SEED must be at least 1, not %s", seed)
		}
	}
	flags := map[string]*bool{
		"SORDINI_KEEP_GOING": &o.KeepGoing, "SORDINI_TRANSIENT_ONLY": &o.TransientOnly,
	}
	for name, flag := range flags {
		if text := os.Getenv(name); text != "" {
			if *flag, err = strconv.ParseBool(text); err != nil {
				return fmt.Errorf("sordini: %s must be 1 or 0, not %s", name, text)
			}
		}
	}
	return nil
}

func readFaults(path string) (string, error) {
	status, err := os.Stat(path)
	if err == nil && (!status.Mode().IsRegular() || status.Size() > faultsBytes) {
		err = fmt.Errorf("%s is not a file of at most 1 MiB", path)
	}
	var data []byte
	if err == nil {
		data, err = os.ReadFile(path)
	}
	if err != nil {
		return "", fmt.Errorf("sordini: cannot read the faults file: %w", err)
	}
	return string(data), nil
}
