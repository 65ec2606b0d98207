// Confluent's Go serializers. `run` describes the arguments and the lines.
package main

import (
	"encoding/hex"
	"fmt"
	"os"
	"strings"

	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type Money struct {
	Cents int64 `avro:"cents" json:"cents"`
}

type Order struct {
	ID    string `avro:"id" json:"id"`
	Price Money  `avro:"price" json:"price"`
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func newMessage() *dynamicpb.Message {
	var files descriptorpb.FileDescriptorSet
	check(proto.Unmarshal(must(os.ReadFile(os.Getenv("DESCRIPTORS"))), &files))
	order := must(must(protodesc.NewFiles(&files)).FindDescriptorByName("shop.Order"))
	return dynamicpb.NewMessage(order.(protoreflect.MessageDescriptor))
}

func write(registry schemaregistry.Client) {
	message := newMessage()
	check(protojson.Unmarshal([]byte(`{"id": "go-protobuf", "price": {"cents": 5}}`), message))
	show := func(topic string, serializer serde.Serializer, value any) {
		fmt.Printf("%s %x\n", topic, must(serializer.Serialize(topic, value)))
	}
	value := serde.ValueSerde
	show("go-avro", must(avrov2.NewSerializer(registry, value, avrov2.NewSerializerConfig())), &Order{"go-avro", Money{5}})
	show("go-protobuf", must(protobuf.NewSerializer(registry, value, protobuf.NewSerializerConfig())), message)
	config := jsonschema.NewSerializerConfig()
	show("go-json", must(jsonschema.NewSerializer(registry, value, config)), &Order{"go-json", Money{5}})
}

func read(registry schemaregistry.Client, topic string, value []byte) (order Order) {
	switch strings.Split(topic, "-")[1] {
	case "avro":
		config := avrov2.NewDeserializerConfig()
		check(must(avrov2.NewDeserializer(registry, serde.ValueSerde, config)).DeserializeInto(topic, value, &order))
	case "json":
		config := jsonschema.NewDeserializerConfig()
		check(must(jsonschema.NewDeserializer(registry, serde.ValueSerde, config)).DeserializeInto(topic, value, &order))
	case "protobuf":
		config, message := protobuf.NewDeserializerConfig(), newMessage()
		check(must(protobuf.NewDeserializer(registry, serde.ValueSerde, config)).DeserializeInto(topic, value, message))
		field := func(of protoreflect.Message, name protoreflect.Name) protoreflect.Value {
			return of.Get(of.Descriptor().Fields().ByName(name))
		}
		order = Order{field(message, "id").String(), Money{field(field(message, "price").Message(), "cents").Int()}}
	}
	return order
}

func main() {
	registry := must(schemaregistry.NewClient(schemaregistry.NewConfig(os.Getenv("SCHEMA_REGISTRY_URL"))))
	if os.Args[1] == "write" {
		write(registry)
		return
	}
	var topic, value string
	for count, _ := fmt.Scan(&topic, &value); count == 2; count, _ = fmt.Scan(&topic, &value) {
		order := read(registry, topic, must(hex.DecodeString(value)))
		fmt.Println(order.ID, order.Price.Cents)
	}
}
