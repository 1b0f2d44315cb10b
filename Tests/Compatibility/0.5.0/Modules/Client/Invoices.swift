import LogCore

/// Writes an invoice for each order that has none.
public func writeInvoices(for orders: Topic, in store: LogStore) async throws {
    let invoices = try await store.openTopic("invoices")
    try await writeInvoices(for: orders, to: invoices, in: store)
    for try await invoice in invoices.records() { print(invoice.value ?? "-") }
}

func writeInvoices(for orders: Topic, to invoices: Topic, in store: LogStore) async throws {
    let work = orders.records(try store.cursor(named: "invoicing"))
    for try await order in work {
        try await store.transaction { transaction in
            try transaction.append(invoice(for: order), key: order.key, to: invoices)
            try transaction.commit(work)  // the cursor moves with the invoice
        }
    }
}

func invoice(for order: LogRecord) -> RecordBytes { "invoice for \(order.key ?? "-")" }
