extension ConsumeCommand {
    static var ignoredSettings: KeyValuePairs<String, String?> {
        ["group.id": "--group", "interceptor.classes": nil]
    }
}

extension ProduceCommand {
    static var ignoredSettings: KeyValuePairs<String, String?> {
        [
            "acks": "--acks", "compression.type": "--compression",
            "partitioner.class": "--partition", "interceptor.classes": nil, "transactional.id": nil,
        ]
    }
}
