import ApusEventsNode

#if os(macOS)
import Darwin
#else
import Glibc
#endif

/// One program on a store, a node or any Kafka cluster. Only `withLog` knows which.
@main @MainActor
struct Revenue {
    static let usage = """
        usage: Revenue BACKEND [--instance NAME] [--state DIRECTORY] [work] [sell] [check]
          BACKEND is --store DIRECTORY, --node DIRECTORY [SETTING=VALUE…] or --kafka SERVERS
          work    runs the job until the program is killed
          sell    appends prices and orders until the program is killed
          check   waits for the job, and compares its output with a plain model's
        Without these it sells for ten minutes of the shop's time, runs the job to the end and checks.
        """

    static func main() async {
        let arguments = Array(CommandLine.arguments.dropFirst())
        do {
            try await withLog(arguments) { log in
                var log = log
                log.instance = arguments.value(of: "--instance")
                log.stateDirectory = arguments.value(of: "--state")
                try await run(log, commands: Set(arguments.dropFirst(2)))
            }
        } catch {
            print(error)
            exit(1)
        }
    }

    static func withLog(_ arguments: [String], _ run: (EventLog) async throws -> Void) async throws
    {
        if let directory = arguments.value(of: "--store") {
            let store = try await LogStore.open(directory)
            try await run(store.log)
            try await store.close()
        } else if let directory = arguments.value(of: "--node") {
            var settings = ["log.dirs": directory, "listeners": "PLAINTEXT://127.0.0.1:0"]
            for pair in arguments.map({ $0.split(separator: "=", maxSplits: 1) })
            where pair.count == 2 {
                settings[String(pair[0])] = String(pair[1])
            }
            let node = try await Node.start(settings)
            try await run(node.log)
            await node.stop()
        } else if let servers = arguments.value(of: "--kafka") {
            try await withKafka(servers) { kafka in try await run(kafka.log) }
        } else {
            throw Problem(usage)
        }
    }

    static func run(_ log: EventLog, commands: Set<String>) async throws {
        try await createTopics(in: log)
        try await withThrowingDiscardingTaskGroup { group in
            if commands.contains("work") { group.addTask { try await log.run(revenueJob()) } }
            guard commands.contains("sell") else { return }
            group.addTask {
                var shop = try await Shop(log)
                while true {
                    try await shop.sell()
                    try await Task.sleep(for: .milliseconds(20))
                }
            }
        }
        if !commands.contains("check") {
            var shop = try await Shop(log)
            for _ in 0..<60 { try await shop.sell() }
            try await log.run(revenueJob(), until: .end)
        }
        let model = try await Model(log)
        try await model.check(log)
        let cents = model.expected.reduce(0) { $0 + $1.value }
        print(
            "\(model.orderCount) orders, \(model.expected.count) results, \(cents) cents: as the model has it"
        )
    }
}

extension [String] {
    func value(of flag: String) -> String? { drop { $0 != flag }.dropFirst().first }
}
