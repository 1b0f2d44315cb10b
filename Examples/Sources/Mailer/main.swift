import ApusClient
import Foundation

let servers = ProcessInfo.processInfo.environment["KAFKA_BOOTSTRAP_SERVERS"] ?? "localhost:9092"
let mails = KafkaTopic<String, String>("mails", key: .utf8, value: .utf8)

/// Stands in for a mail server. Bob's mailbox is full at first, and Eve's is always full.
actor MailServer {
    struct MailboxFull: Error {}

    private(set) var delivered: [String] = []
    private var attempts: [String: Int] = [:]

    func deliver(_ text: String, to address: String) throws {
        guard address.contains("@") else { throw UnprocessableRecord("not an address") }
        attempts[address, default: 0] += 1
        if address == "eve@example.org" || (address == "bob@example.org" && attempts[address] == 1)
        {
            throw MailboxFull()
        }
        delivered.append("\(address): \(text)")
    }
}

func runService(_ kafka: Kafka, _ server: MailServer) async throws {
    try await kafka.process(
        mails, group: "mailer", concurrency: 64, order: .byKey,
        retry: [.inPlace(times: 3, after: .milliseconds(20)), .topic(after: .milliseconds(500))],
        deadLetters: "mails-dlt"
    ) { record in
        try await server.deliver(record.value, to: record.key)
    }
}

/// The same service as a queue, for any number of processes on one partition.
func runWorker(_ kafka: Kafka, _ server: MailServer) async throws {
    try await kafka.admin.alterSettings(ofGroup: "mailers", ["share.auto.offset.reset": "earliest"])
    try await kafka.work(on: mails, shareGroup: "mailers", concurrency: 16) { record in
        try await server.deliver(record.value, to: record.key)
    }
}

try await withKafka(servers) { kafka in
    let logging = Task { [events = kafka.events] in
        for await event in events where event.level >= .error { print(event) }
    }
    defer { logging.cancel() }
    if CommandLine.arguments.last == "worker" { return try await runWorker(kafka, MailServer()) }

    try await kafka.admin.createTopic("mails-dlt", partitions: 1)
    for address in ["ann@example.org", "nobody", "bob@example.org", "eve@example.org"] {
        try await kafka.send("Your order is on its way.", key: address, to: mails)
    }

    let server = MailServer()
    try await withThrowingTaskGroup { group in
        group.addTask { try await runService(kafka, server) }
        group.addTask {
            try await kafka.read(KafkaTopic("mails-dlt")) { records in
                var lines: [String] = []
                for try await letter in records.prefix(2) {
                    let reason = letter.headers.last { $0.name == "kafka_dlt-exception-message" }
                    lines.append("\(letter.rawKey ?? "-"): \(reason?.value ?? "-")")
                }
                for line in lines.sorted() { print("dead letter for", line) }
            }
        }
        // A real service runs until a signal cancels it. This one ends after two dead letters.
        try await group.next()
        group.cancelAll()
    }
    for line in await server.delivered.sorted() { print("delivered to", line) }
}
