package sordini;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.util.List;
import java.util.Map;

/** What the broker saw that may explain a failure. Entries have the fields of the JSON report. */
public final class Report {
    private final JsonObject json;

    Report(JsonObject json) {
        this.json = json;
    }

    /** Whether there is no finding. Faults are not findings. */
    public boolean isClean() {
        return json.get("clean").getAsBoolean();
    }

    /** The application's likely mistakes, each with its {@code kind} and {@code remedy}. */
    public List<Map<String, Object>> bugs() {
        return entries("bugs");
    }

    /** Records that were stored more than once. */
    public List<Map<String, Object>> storedTwice() {
        return entries("stored_twice");
    }

    /** Records that a producer sent outside a transaction, and that the topic does not hold. */
    public List<Map<String, Object>> neverStored() {
        return entries("never_stored");
    }

    /** Offsets that a group received more than once. */
    public List<Map<String, Object>> deliveredTwice() {
        return entries("delivered_twice");
    }

    /** Offsets that a group committed without having received them. */
    public List<Map<String, Object>> committedUndelivered() {
        return entries("committed_undelivered");
    }

    /** Records of aborted transactions that {@code read_uncommitted} consumers received. */
    public List<Map<String, Object>> abortedDelivered() {
        return entries("aborted_delivered");
    }

    /** Offset commits that the coordinator rejected. */
    public List<Map<String, Object>> rejectedCommits() {
        return entries("rejected_commits");
    }

    /** Transactions that are neither committed nor aborted. */
    public List<Map<String, Object>> openTransactions() {
        return entries("open_transactions");
    }

    /** Faults that fired. */
    public List<Map<String, Object>> faults() {
        return entries("faults");
    }

    /** Faults that never fired. */
    public List<Map<String, Object>> unfiredFaults() {
        return entries("unfired_faults");
    }

    /** Why findings may be missing, such as a partition that could not be read. */
    public List<String> incomplete() {
        var reasons = json.getAsJsonArray("incomplete").asList();
        return reasons.stream().map(JsonElement::getAsString).toList();
    }

    /** The whole report, for people. */
    public String text() {
        return Json.text(json, "text");
    }

    @Override
    public String toString() {
        return text();
    }

    private List<Map<String, Object>> entries(String name) {
        return json.getAsJsonArray(name).asList().stream().map(Json::toMap).toList();
    }
}
