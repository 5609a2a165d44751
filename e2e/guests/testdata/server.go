// A plain Go server, with the defaults of the toolchain that builds the tests.
package main

import (
	"log"
	"net/http"
)

func main() {
	log.Fatal(http.ListenAndServe(":86", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
}
