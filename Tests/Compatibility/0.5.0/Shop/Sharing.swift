import LogCore

// The code of docs/library/store-backups.md. The shop itself does not run it.

func backUpHourly(_ store: LogStore) async throws {
    while true {
        let summary = try await store.backup(to: "/mnt/backups/shop")
        print("copied", summary.copiedBytes, "bytes")
        try await Task.sleep(for: .seconds(3600))
    }
}

func openCopy() throws -> LogStore {
    let store = try LogStore.open("shop-data")
    for finding in store.recovery.findings where finding.isDamage {
        print(finding)
    }
    return store
}

func watchOrders() async throws {
    let shop = try await ReadOnlyStore.open("shop-data")
    for try await order in try await shop.topic("orders").follow(from: .earliest) {
        print(order.offset, order.key ?? "-", order.value ?? "-")
    }
}

func export(_ orders: ReadOnlyTopic, after exported: inout [Int: Int64]) throws {
    var reader = orders.reader(resumingAt: exported)
    while let order = try reader.next() {
        print(order.value ?? "-")
        exported[order.partition] = order.offset + 1
    }
}
