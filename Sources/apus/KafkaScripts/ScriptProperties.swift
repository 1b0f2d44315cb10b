internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// The `--property` values of a console script, which say how lines are read or printed.
struct ScriptProperties {
    private var unread: [String: String]

    /// - Parameter file: a file with more of them, which the command line overrides.
    init(_ options: Options, file: String?, _ shell: Shell) throws(UsageError) {
        let all = try shell.properties(ofFile: file) + options.pairs("--property")
        unread = Dictionary(all.map { ($0.name, $0.value) }) { $1 }
    }

    mutating func text(_ name: String) -> String? { unread.removeValue(forKey: name) }

    /// As in Kafka, any other word than true is false.
    mutating func isOn(_ name: String, byDefault: Bool = false) -> Bool {
        text(name).map { $0.withoutBlanks.lowercased() == "true" } ?? byDefault
    }

    /// Kafka ignores the names that it does not know, so working scripts have them.
    func warnOfUnread(_ session: ClusterSession) {
        for name in unread.keys.sorted() { session.note("the property \(name) has no effect") }
    }
}

extension KafkaSettings {
    /// The client of a console script. It warns of properties that the client does not have.
    init(ofScript properties: [String: String], _ session: ClusterSession) throws {
        // Kafka's console scripts ignore serializers too.
        var known = properties.filter { !$0.key.hasSuffix("serializer") && $0.key != "group.id" }
        for (name, value) in known.sorted(by: { $0.key < $1.key }) {
            do { _ = try KafkaSettings(properties: [name: value]) } catch let error as KafkaError
                where error.message.hasPrefix("\(name) is not a setting")
            {
                session.note("the setting \(name) has no effect")
                known[name] = nil
            }
        }
        try self.init(properties: known)
    }
}
