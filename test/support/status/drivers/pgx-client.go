// Runs each line of its input as a query through pgx, and prints the first value. Ends at the first error.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v4"
)

func main() {
	connection, err := pgx.Connect(context.Background(), os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var value string
		if err := connection.QueryRow(context.Background(), input.Text()).Scan(&value); err != nil {
			log.Fatal(err)
		}
		fmt.Println(value)
	}
}
