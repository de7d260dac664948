package sordini

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

const startTimeout = time.Minute

// The `sordini test` process that hosts all brokers of this process.
var server struct {
	sync.Mutex
	api resource
	// The server exits when this closes, however the tests end.
	stdin  io.Closer
	exited chan struct{}
}

// Binary returns the path of the program: SORDINI_BINARY, or else sordini on the PATH.
func Binary() (string, error) {
	if named := os.Getenv("SORDINI_BINARY"); named != "" {
		path, err := exec.LookPath(named)
		if err != nil {
			return "", fmt.Errorf("sordini: SORDINI_BINARY is not an executable file: %w", err)
		}
		return path, nil
	}
	path, err := exec.LookPath("sordini")
	if err != nil {
		return "", fmt.Errorf("sordini: %w; install it, or set SORDINI_BINARY", err)
	}
	return path, nil
}

func isExternal() bool { return os.Getenv("SORDINI_TEST_API") != "" }

// root returns the root of the control API. The first call starts the server.
func root() (resource, error) {
	if isExternal() {
		return resource(strings.TrimRight(os.Getenv("SORDINI_TEST_API"), "/") + "/v1"), nil
	}
	server.Lock()
	defer server.Unlock()
	select {
	case <-server.exited:
		server.api = ""
	default:
	}
	if server.api == "" {
		if err := startServer(); err != nil {
			return "", err
		}
	}
	return server.api, nil
}

func startServer() error {
	program, err := Binary()
	if err != nil {
		return err
	}
	command := exec.Command(program, "test", "--attached")
	command.Stderr = os.Stderr
	stdin, err := command.StdinPipe()
	if err != nil {
		return fmt.Errorf("sordini: %w", err)
	}
	stdout, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		return fmt.Errorf("sordini: cannot run %s: %w", program, err)
	}
	// Killing the process ends the read.
	watchdog := time.AfterFunc(startTimeout, func() { _ = command.Process.Kill() })
	line, _ := bufio.NewReader(io.LimitReader(stdout, 4096)).ReadBytes('\n')
	watchdog.Stop()
	exited := make(chan struct{})
	go func() {
		_ = command.Wait()
		close(exited)
	}()
	var address struct{ API string }
	if json.Unmarshal(line, &address) != nil || address.API == "" {
		_ = command.Process.Kill()
		return fmt.Errorf("sordini: `%s test --attached` printed %q instead of its address; "+
			"it needs a build with the test broker", program, line)
	}
	server.api, server.stdin, server.exited = resource(address.API+"/v1"), stdin, exited
	return nil
}
