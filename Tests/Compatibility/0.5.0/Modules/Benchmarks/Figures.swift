import LogCore

/// Keeps measurements for a week.
public func measure(in store: LogStore) throws {
    var settings = TopicSettings()
    settings.retention = .seconds(7 * 86_400)  // by age …
    settings.retentionBytes = 10 << 30  // … or by size, for each partition
    settings.compression = .zstd
    let telemetry = try store.createTopic("telemetry", partitions: 4, settings: settings)
    try telemetry.append("12 ms", key: "checkout")
}

/// Keeps the newest price of each tea.
public func changePrices(in store: LogStore) throws {
    let prices = try store.openTopic("prices", settings: .compacted)
    try prices.append("3.20", key: "assam")
    try prices.append("3.40", key: "assam")
    print(try prices.newestValue(forKey: "assam") ?? "-")  // 3.40
    try prices.append(nil, key: "assam")  // deletes the key
}
