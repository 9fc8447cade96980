// SPDX-License-Identifier: Apache-2.0

// Closed-loop load through the Go client. goals/languages.py describes the arguments.
//
// usage: client_load URL get|put|transfer KEYS OUTSTANDING WARMUP SECONDS
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strconv"
	"syscall"
	"time"

	"lightcone"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func argument(index int) float64 {
	number, err := strconv.ParseFloat(os.Args[index], 64)
	check(err)
	return number
}

func cpuMicroseconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e3
}

func run(call func(key string), keys []string, outstanding int, seconds float64) map[string]float64 {
	began, cpu := time.Now(), cpuMicroseconds()
	counts := make(chan int)
	for i := 0; i < outstanding; i++ {
		go func() {
			random, count := rand.New(rand.NewSource(rand.Int63())), 0
			for ; count == 0 || time.Since(began).Seconds() < seconds; count++ {
				call(keys[random.Intn(len(keys))])
			}
			counts <- count
		}()
	}
	ops := 0.0
	for i := 0; i < outstanding; i++ {
		ops += float64(<-counts)
	}
	return map[string]float64{"ops": ops, "ops_s": ops / time.Since(began).Seconds(), "client_cpu_us_per_op": (cpuMicroseconds() - cpu) / ops}
}

func transfer(db *lightcone.DB, from, to string) {
	_, err := db.TransactContext(context.Background(), func(ctx context.Context, txn *lightcone.Txn) error {
		for key, amount := range map[string]int{from: -1, to: 1} {
			value, err := txn.Get(ctx, key)
			if err != nil {
				return err
			}
			balance, err := strconv.Atoi(string(value))
			check(err)
			if err := txn.Put(key, []byte(strconv.Itoa(balance+amount))); err != nil {
				return err
			}
		}
		return nil
	})
	check(err)
}

func main() {
	db, err := lightcone.Open(os.Args[1])
	check(err)
	keys, outstanding := make([]string, int(argument(3))), int(argument(4))
	for i := range keys {
		keys[i] = fmt.Sprintf("key-%012d", i)
	}
	call := map[string]func(string){
		"get": func(key string) {
			value, err := db.Get(context.Background(), key)
			check(err)
			if string(value) != "v" {
				log.Fatalf("wrong result: %q, expected v", value)
			}
		},
		"put": func(key string) {
			_, err := db.Put(context.Background(), key, []byte("v"))
			check(err)
		},
		"transfer": func(from string) {
			to := from
			for to == from {
				to = keys[rand.Intn(len(keys))]
			}
			transfer(db, from, to)
		},
	}[os.Args[2]]
	run(call, keys, outstanding, argument(5))
	check(json.NewEncoder(os.Stdout).Encode(run(call, keys, outstanding, argument(6))))
	check(db.Close())
}
