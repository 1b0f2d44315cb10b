import LogCore

// The code blocks of the embedding guide, each in a function.

func openAppendRead() throws {
    let store = try LogStore.open("/var/lib/shop")
    let orders = try store.openTopic("orders")  // made when missing

    try orders.append("created", key: "order-17")
    try orders.append([NewRecord("paid", key: "order-17"), NewRecord("created", key: "order-18")])

    var reader = orders.reader()
    while let record = try reader.next() {
        print(record.offset, record.key?.string ?? "-", record.value?.string ?? "-")
    }
    try store.close()
}

func following(_ orders: Topic) async throws {
    for try await record in orders.follow(from: .earliest) {
        handle(record)
    }
}

func cursors(_ store: LogStore, _ orders: Topic) async throws {
    let billing = try store.cursor(named: "billing")
    for try await record in orders.follow(billing) {
        try await charge(record)
        try await billing.commit(after: record, in: orders)
    }
}

func withdraw(_ amount: Int, from account: LogPartition) async throws {
    while true {
        let end = try account.endOffset
        guard try await balance(account, upTo: end) >= amount else { throw Overdrawn() }
        do {
            try await account.append("-\(amount)", expectedEndOffset: end)
            return
        } catch LogStoreError.unexpectedEndOffset {
            continue  // look again
        }
    }
}

func keeping(_ store: LogStore) throws {
    var settings = TopicSettings()
    settings.retention = .seconds(7 * 86_400)  // by age …
    settings.retentionBytes = 10 << 30  // … or by size, per partition
    settings.compression = .zstd
    let telemetry = try store.createTopic("telemetry", partitions: 4, settings: settings)
}

func compacting(_ store: LogStore) throws {
    let prices = try store.openTopic("prices", settings: .compacted)
    try prices.append("3.40", key: "assam")
    try prices.newestValue(forKey: "assam")  // Optional("3.40")
    try prices.append(nil, key: "assam")  // deletes the key
}

// Declarations that the guide leaves to the reader.

struct Overdrawn: Error {}
func handle(_ record: LogRecord) {}
func charge(_ record: LogRecord) async throws {}
func balance(_ account: LogPartition, upTo end: Int64) async throws -> Int { 0 }
