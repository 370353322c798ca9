// This program connects with lib/pq and the connection string in its argument, and prints the session's login or the error.
package main

import (
	"database/sql"
	"fmt"
	"os"

	_ "github.com/lib/pq"
)

func main() {
	var login string
	pool, err := sql.Open("postgres", os.Args[1])
	if err == nil {
		err = pool.QueryRow("SELECT session_user").Scan(&login)
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(login)
}
