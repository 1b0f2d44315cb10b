import LogCore

func run() async throws {
    let store = try LogStore.inMemory()
    let outbox = try openOutbox(in: store)
    let payments = try pay(into: outbox)
    try payAgain(payments)
    try await outbox.append("not JSON", key: "order-19")
    try await printReceipts(for: payments)

    try await store.runHousekeeping()
    print("the outbox starts at \(try outbox.partition(0).startOffset)")
    try await outbox.addPartitions(upTo: 4)
    print("it has \(outbox.partitionCount) partitions")
    try await store.close()
}

try await run()
