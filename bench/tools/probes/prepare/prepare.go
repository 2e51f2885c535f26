// prepare BOOTSTRAP BROKER COUNT creates topics for so many probes, and prints their names.
// BROKER coordinates the groups of the same names.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	bootstrap, broker, count := os.Args[1], os.Args[2], os.Args[3]
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(strings.Split(bootstrap, ",")...))
	check(err)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var names []string
	for fmt.Sprint(len(names)) != count {
		check(ctx.Err())
		name := rand.Text()
		if found := admin.FindGroupCoordinators(ctx, name)[name]; found.Err == nil && fmt.Sprint(found.NodeID) == broker {
			names = append(names, name)
		}
		time.Sleep(20 * time.Millisecond)
	}
	created, err := admin.CreateTopics(ctx, 12, -1, nil, names...)
	check(err)
	check(created.Error())
	// Kafka creates the logs later, and franz-go gives up on a partition that stays unknown.
	for {
		check(ctx.Err())
		time.Sleep(time.Second)
		if ends, err := admin.ListEndOffsets(ctx, names...); err == nil && ends.Error() == nil && len(ends) == len(names) {
			break
		}
	}
	fmt.Println(strings.Join(names, " "))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
