package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The examples need a cluster with two nodes and the template busybox. e2e/client runs them in this order.

func ExampleClient_Create() {
	c, err := client.Open(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	spec := cluster.Spec{Template: "busybox", OnBoot: true, Tags: []string{"example"}, Resources: cluster.Resources{MemoryBytes: 64 << 20}}
	op, err := c.Create(ctx, client.NewContainer{Name: "example", Spec: spec})
	if err == nil {
		_, err = op.Wait(ctx)
	}
	if err == nil {
		op, err = c.Start(ctx, "example")
	}
	if err != nil {
		log.Fatal(err)
	}
	started, err := op.Wait(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(started.Name, "is", started.Status)
}

func ExampleClient_Containers() {
	c, err := client.Open(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	for ct, err := range c.Containers(context.Background(), client.Filter{Tags: []string{"example"}}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(ct.Name, "has", ct.Spec.Resources.MemoryBytes>>20, "MiB")
	}
}

func ExampleClient_Exec() {
	c, err := client.Open(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	exit, err := c.Exec(context.Background(), "example", client.Command{Argv: []string{"hostname"}, Stdout: os.Stdout})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("exit code", exit)
}

func ExampleClient_Migrate() {
	c, err := client.Open(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	op, err := c.Migrate(ctx, "example", client.MigrateOptions{})
	if err != nil {
		log.Fatal(err)
	}
	switch m, err := op.Wait(ctx); {
	case client.Is(err, client.Conflict):
		fmt.Println("it stays on", m.Source, "because:", m.Reason)
	case err != nil:
		log.Fatal(err)
	default:
		fmt.Println("the migration is", m.Phase)
	}
}

func ExampleClient_Events() {
	c, err := client.Open(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	for e, err := range c.Events(ctx, 0) {
		if err != nil && !errors.Is(err, client.ErrGap) {
			log.Fatal(err)
		}
		if e.What == "requested Migrate" {
			fmt.Println("a migration was requested")
			break
		}
	}
}

// A program that stores the key before the call can repeat it after a crash, and nothing happens twice.
func ExampleWithKey() {
	c, err := client.Open(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	for range 2 {
		op, err := c.Destroy(client.WithKey(ctx, "destroy-example-1"), "example", true)
		if err == nil {
			_, err = op.Wait(ctx)
		}
		fmt.Println("error:", err)
	}
}
