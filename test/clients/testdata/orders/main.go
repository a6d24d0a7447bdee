// Command orders closes each order that is not paid in time. It reads the lines "place ORDER DELAY" and "pay ORDER".
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"delay-scheduler/retry"
)

func main() {
	ctx := context.Background()
	s, err := newShop(os.Args[1:], retry.ConsumerOptions{}, func(order string) { fmt.Println("closed", order) })
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(s.run(ctx)) }()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		go func() {
			fmt.Println("began", words[1])
			if err := serve(ctx, s, words); err != nil {
				log.Fatal(err)
			}
			fmt.Println("done", words[1])
		}()
	}
}

func serve(ctx context.Context, s *shop, words []string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute) // A broker restarts slowly on a busy machine.
	defer cancel()
	if words[0] == "pay" {
		return s.pay(ctx, words[1])
	}
	within, err := time.ParseDuration(words[2])
	if err != nil {
		return err
	}
	return s.place(ctx, words[1], within)
}
