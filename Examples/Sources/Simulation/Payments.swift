import LogCore

/// Appends a payment, which is on disk when this returns, and a click that a power cut may take.
public func confirmPayment(of orders: Topic) throws {
    try orders.append("paid", key: "order-18")

    let store = orders.store
    var settings = TopicSettings()
    settings.durability = .pageCache  // every append to the topic
    let clicks = try store.openTopic("clicks", settings: settings)

    try clicks.append("basket")
    try clicks.append("bought", durability: .synced)  // or decide for one append
}
