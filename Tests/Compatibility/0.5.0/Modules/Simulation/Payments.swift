import LogCore

/// Appends a payment that is on disk when this returns, and makes that the rule for the topic.
public func confirmPayment(of orders: Topic) throws {
    try orders.append("paid", key: "order-18", durability: .synced)  // this append

    var settings = orders.settings
    settings.durability = .synced  // every append to the topic
    try orders.update(settings)
}
