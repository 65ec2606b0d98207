// The dependency of http-lookup: it has a price for every order. The argument is the address to listen on.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
)

func main() {
	http.HandleFunc("GET /prices/{id}", func(response http.ResponseWriter, request *http.Request) {
		fmt.Fprintf(response, `{"cents":%d}`, 100*len(request.PathValue("id")))
	})
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
