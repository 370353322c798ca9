// The application of ../application.ts with pgJDBC and HikariCP, which is Spring Boot's pool.
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.concurrent.locks.LockSupport;
import org.postgresql.util.DriverInfo;

class HikariOrders {
  static final HikariDataSource pool = new HikariDataSource();

  public static void main(String[] arguments) {
    pool.setJdbcUrl(System.getenv("DSN"));
    pool.setPassword(System.getenv("PGPASSWORD"));
    System.out.println("HikariCP " + arguments[0] + ", pgJDBC " + DriverInfo.DRIVER_VERSION);
    for (int each = 0; each < Integer.parseInt(System.getenv("WORKERS")); each++) {
      int worker = each;
      new Thread(() -> work(worker)).start();
    }
  }

  static void work(int worker) {
    for (int number = 0; ; number++) {
      String reference = System.getenv("NAME") + "-" + worker + "-" + number;
      long began = System.currentTimeMillis();
      String failure = "";
      try {
        request(reference);
      } catch (SQLException error) {
        failure = error.toString().replaceAll("\\s+", " ");
      }
      System.out.println(worker + "\t" + reference + "\t" + began + "\t" + System.currentTimeMillis() + "\t" + failure);
      LockSupport.parkNanos((long) (Integer.parseInt(System.getenv("PAUSE_MS")) * (0.5 + Math.random()) * 1e6));
    }
  }

  /** The pool rolls back what is not committed when it gets the connection back. */
  static void request(String reference) throws SQLException {
    try (Connection connection = pool.getConnection();
        PreparedStatement insert = connection.prepareStatement("INSERT INTO orders (reference) VALUES (?) RETURNING id");
        PreparedStatement select = connection.prepareStatement("SELECT reference FROM orders WHERE id = ?")) {
      connection.setAutoCommit(false);
      insert.setString(1, reference);
      ResultSet inserted = insert.executeQuery();
      inserted.next();
      select.setLong(1, inserted.getLong(1));
      select.executeQuery();
      connection.commit();
    }
  }
}
