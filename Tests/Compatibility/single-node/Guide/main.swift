import LogCore

// The code block of the README.

let store = try LogStore.open("/var/lib/shop")
let orders = try store.openTopic("orders")
try orders.append("created", key: "order-17", durability: .synced)

let billing = try store.cursor(named: "billing")
for try await record in orders.follow(billing) {  // wakes on append, goes on after a crash
    try await charge(record)
    try await billing.commit(after: record, in: orders)
}
