// This program has the verbs `connect`, `timed` and `timed-commit` of ../drivers.ts, with lib/pq.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"time"

	_ "github.com/lib/pq"
)

// The session is a single connection, because the pool would repeat a statement on another one.
var session *sql.Conn

func answer(verb string, argument string) error {
	if verb == "connect" {
		pool, err := sql.Open("postgres", argument)
		if err == nil {
			session, err = pool.Conn(context.Background())
		}
		return err
	}
	limited, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if verb == "timed" {
		_, err := session.ExecContext(limited, argument)
		return err
	}
	transaction, err := session.BeginTx(limited, nil)
	if err != nil {
		return err
	}
	if _, err = transaction.Exec(argument); err != nil {
		return err
	}
	return transaction.Commit()
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Split(lines.Text(), "\t")
		if err := answer(words[0], words[1]); err != nil {
			fmt.Println("failed:", err)
		} else {
			fmt.Println("ok")
		}
	}
}
