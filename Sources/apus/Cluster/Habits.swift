internal import ApusArguments

/// Turns what people type for kcat and Kafka's scripts into the words of `apus`.
enum Habits {
    private static let words = [
        "topics": "topic", "groups": "group", "consumer-groups": "group", "brokers": "broker",
        "configs": "config", "acls": "acl", "users": "user", "quotas": "quota",
        "-C": "consume", "-P": "produce", "ls": "list", "rm": "delete", "-h": "--help",
        "help": "--help", "version": "--version",
    ]

    /// Splits off a command's word. Options that all commands know may stand before it.
    static func command(in arguments: ArraySlice<String>) -> (
        word: String?, rest: ArraySlice<String>
    ) {
        var rest = arguments
        var options: ArraySlice<String> = []
        while let argument = rest.popFirst() {
            let (name, value) = Option.split(argument)
            guard let option = ClusterOptions.known.first(where: { $0.isCalled(name) }),
                option.name != "--help"
            else { return (words[argument] ?? argument, options + rest) }
            options.append(argument)
            if option.value != nil, value == nil, let next = rest.popFirst() {
                options.append(next)
            }
        }
        return (nil, options)
    }
}
