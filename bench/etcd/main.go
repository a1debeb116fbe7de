// Drives etcd's client as tests/clients drives Ringfort's: a call in each line of the input, and its result in a line of the output.
// Usage: etcd-driver CA_FILE URL...
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	etcd "go.etcd.io/etcd/client/v3"
)

// That of etcdctl. The client has none of its own.
const deadline = 5 * time.Second

type call struct{ Call, Key, Value string }

func perform(client *etcd.Client, one call) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	switch one.Call {
	case "get":
		_, err = client.Get(ctx, one.Key)
	case "put":
		_, err = client.Put(ctx, one.Key, one.Value)
	case "incr": // A real one would read first, and so meet the fault twice.
		_, err = client.Txn(ctx).If(etcd.Compare(etcd.Version(one.Key), ">", -1)).Then(etcd.OpPut(one.Key, "1")).Commit()
	default:
		log.Fatalf("there is no call %q", one.Call)
	}
	return err
}

func main() {
	trust, err := transport.TLSInfo{TrustedCAFile: os.Args[1]}.ClientConfig()
	if err != nil {
		log.Fatal(err)
	}
	client, err := etcd.New(etcd.Config{Endpoints: os.Args[2:], TLS: trust})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for one := (call{}); input.Decode(&one) == nil; {
		line := map[string]string{"result": ""}
		if err := perform(client, one); err != nil {
			line = map[string]string{"error": err.Error()}
		}
		if err := output.Encode(line); err != nil {
			log.Fatal(err)
		}
	}
}
