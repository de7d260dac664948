// Starts the image with Testcontainers for Go; see test_testcontainers.py.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	container, err := kafka.Run(ctx, "sordini:8.0.0")
	if err != nil {
		log.Fatal(err)
	}
	brokers, err := container.Brokers(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(container.GetContainerID(), brokers[0])
	fmt.Scanln()
}
