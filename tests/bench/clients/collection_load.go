// SPDX-License-Identifier: Apache-2.0

// Collection calls through the Go client. goals/collection_calls.py describes the arguments.
//
// usage: collection_load URL OPERATION FILE CITY_SIZE SECONDS
package main

import (
	"context"
	"encoding/json"
	"log"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"lightcone"
)

const outstanding, page = 64, 100

type user struct {
	key    string
	Number int    `json:"number"`
	Email  string `json:"email"`
	Name   string `json:"name"`
	City   string `json:"city"`
	Age    int    `json:"age"`
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func cpuMicroseconds() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e3
}

func read(path string) (all []user) {
	for _, line := range strings.Split(strings.TrimSpace(string(must(os.ReadFile(path)))), "\n") {
		fields := strings.Split(line, "\t")
		u := user{key: fields[0]}
		must(0, json.Unmarshal([]byte(fields[3]), &u))
		all = append(all, u)
	}
	return all
}

// Each operation reports whether its result is right.
func operations(ctx context.Context, users *lightcone.Collection[user], citySize int) map[string]func(user) bool {
	return map[string]func(user) bool{
		"insert": func(u user) bool { return must(true, users.Insert(ctx, u.key, u)) },
		"delete": func(u user) bool { return must(users.Delete(ctx, u.key)) },
		"get":    func(u user) bool { return must(users.Get(ctx, u.key)).Email == u.Email },
		"lookup": func(u user) bool {
			found := must(users.Find(ctx, "email", lightcone.Query{Values: []any{u.Email}}))
			return len(found) == 1 && found[0].Key == u.key
		},
		"page": func(u user) bool {
			found := must(users.Find(ctx, "city", lightcone.Query{Values: []any{u.City}, Limit: page}))
			return (len(found) == page || len(found) == citySize) && found[len(found)-1].Value.City == u.City
		},
		"count": func(u user) bool {
			return must(users.Count(ctx, "city", lightcone.Query{Values: []any{u.City}})) == int64(citySize)
		},
		"update": func(u user) bool {
			found := must(users.Update(ctx, u.key, lightcone.Update{Patch: map[string]any{"name": "Ann Go"}}))
			return found.Email == u.Email && found.Name == "Ann Go"
		},
	}
}

func main() {
	ctx, db, operation, all := context.Background(), must(lightcone.Open(os.Args[1])), os.Args[2], read(os.Args[3])
	users := lightcone.NewCollection[user](db, "users")
	must(users.Indexes(ctx)) // connects
	call := operations(ctx, users, must(strconv.Atoi(os.Args[4])))[operation]
	isOnceEach, seconds := operation == "insert" || operation == "delete", must(strconv.ParseFloat(os.Args[5], 64))

	var started, calls atomic.Int64
	var workers sync.WaitGroup
	began, cpu := time.Now(), cpuMicroseconds()
	for i := 0; i < outstanding; i++ {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for {
				number := int(started.Add(1) - 1)
				if isOnceEach && number >= len(all) || !isOnceEach && number > 0 && time.Since(began).Seconds() > seconds {
					return
				}
				if !isOnceEach {
					number = rand.Intn(len(all))
				}
				if !call(all[number]) {
					log.Fatalf("wrong result of %s for document %s", operation, all[number].key)
				}
				calls.Add(1)
			}
		}()
	}
	workers.Wait()
	count := float64(calls.Load())
	result := map[string]float64{"calls": count, "ops_s": count / time.Since(began).Seconds(), "client_cpu_us_per_op": (cpuMicroseconds() - cpu) / count}
	must(0, json.NewEncoder(os.Stdout).Encode(result))
	must(0, db.Close())
}
