// The verbs of ../drivers.ts, with pgx. Built without modules, it does not know its version.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/jackc/pgconn"
	"github.com/jackc/pgx/v4"
)

var (
	input = bufio.NewScanner(os.Stdin)
	ctx   = context.Background()
	db    *pgx.Conn
)

func main() {
	for input.Scan() {
		result, err := answer(strings.Split(input.Text(), "\t"))
		if err != nil {
			result = "failed: " + strings.ReplaceAll(err.Error(), "\n", " ")
		}
		fmt.Println(result)
	}
}

func answer(words []string) (result string, err error) {
	switch words[0] {
	case "connect", "close":
		if db != nil {
			db.Close(ctx)
		}
		if words[0] == "connect" {
			db, err = connect(words[1], strings.Join(words[2:], ""))
		}
		return "ok", err
	case "value":
		var value interface{}
		err = db.QueryRow(ctx, words[1]).Scan(&value)
		return fmt.Sprint(value), err
	case "commit":
		return commit(words[1], words[2], words[3])
	case "copy":
		return "ok", copyFile(words[1], words[2])
	case "cancel":
		return cancel(words[1])
	}
	panic(words[0])
}

func connect(text, options string) (*pgx.Conn, error) {
	config, err := pgx.ParseConfig(text)
	if err != nil {
		return nil, err
	}
	config.PreferSimpleProtocol = strings.Contains(options, "config.PreferSimpleProtocol = true")
	return pgx.ConnectConfig(ctx, config)
}

func commit(sql, valueText, timesText string) (string, error) {
	value, _ := strconv.Atoi(valueText)
	times, _ := strconv.Atoi(timesText)
	columns := 0
	err := db.BeginFunc(ctx, func(tx pgx.Tx) error {
		for done := 0; done < times; done++ {
			rows, err := tx.Query(ctx, sql, value)
			if err != nil {
				return err
			}
			for rows.Next() {
				columns = len(rows.RawValues())
			}
			if rows.Err() != nil {
				return rows.Err()
			}
		}
		return nil
	})
	return strconv.Itoa(columns), err
}

func copyFile(table, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return db.BeginFunc(ctx, func(pgx.Tx) error {
		_, err := db.PgConn().CopyFrom(ctx, file, "COPY "+table+" FROM STDIN")
		return err
	})
}

func cancel(sql string) (string, error) {
	sent := make(chan error)
	go func() {
		input.Scan()
		sent <- db.PgConn().CancelRequest(ctx)
	}()
	_, err := db.Exec(ctx, sql)
	if unsent := <-sent; unsent != nil {
		return "", unsent
	}
	var refusal *pgconn.PgError
	if errors.As(err, &refusal) && refusal.Code == "57014" {
		return "cancelled", nil
	}
	return "ran to its end", err
}
