// The application of ../application.ts with pgx and its pool. Its requests have no deadline, like those of net/http.
package main

import (
	"context"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

var ctx = context.Background()

func main() {
	config := must(pgxpool.ParseConfig(os.Getenv("DSN")))
	// Go cannot evaluate the printed options, so this program must know each of them.
	if options := os.Getenv("OPTIONS"); strings.HasPrefix(options, "config.DefaultQueryExecMode = pgx.QueryExecModeExec ") {
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec
	} else if options != "" {
		panic("unknown options: " + options)
	}
	pool := must(pgxpool.NewWithConfig(ctx, config))
	fmt.Println("pgx " + os.Args[1])
	for worker := 0; worker < must(strconv.Atoi(os.Getenv("WORKERS"))); worker++ {
		go work(pool, worker)
	}
	select {}
}

func work(pool *pgxpool.Pool, worker int) {
	pauseMs := float64(must(strconv.Atoi(os.Getenv("PAUSE_MS"))))
	for number := 0; ; number++ {
		reference, began, failure := fmt.Sprintf("%s-%d-%d", os.Getenv("NAME"), worker, number), time.Now(), ""
		if err := request(pool, reference); err != nil {
			failure = strings.Join(strings.Fields(err.Error()), " ")
		}
		fmt.Printf("%d\t%s\t%d\t%d\t%s\n", worker, reference, began.UnixMilli(), time.Now().UnixMilli(), failure)
		time.Sleep(time.Duration(pauseMs*(0.5+rand.Float64())) * time.Millisecond)
	}
}

func request(pool *pgxpool.Pool, reference string) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		var id int64
		if err := tx.QueryRow(ctx, "INSERT INTO orders (reference) VALUES ($1) RETURNING id", reference).Scan(&id); err != nil {
			return err
		}
		return tx.QueryRow(ctx, "SELECT reference FROM orders WHERE id = $1", id).Scan(&reference)
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
