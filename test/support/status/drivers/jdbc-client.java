// The verbs of ../drivers.ts, with pgJDBC.
import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import org.postgresql.PGConnection;

class JdbcClient {
  static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
  static Connection db;

  public static void main(String[] arguments) throws Exception {
    for (String line; (line = input.readLine()) != null; ) {
      try {
        System.out.println(answer(line.split("\t")));
      } catch (SQLException | RuntimeException error) {
        System.out.println(("failed: " + error + " " + error.getCause()).replace('\n', ' '));
      }
    }
  }

  static Object answer(String[] words) throws Exception {
    return switch (words[0]) {
      case "version" -> org.postgresql.util.DriverInfo.class.getField("DRIVER_VERSION").get(null);
      case "connect" -> connect(words[1]);
      case "close" -> close();
      case "value" -> value(words[1]);
      case "commit" -> transaction(() -> run(words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3])));
      case "copy" -> transaction(() -> copy(words[1], words[2]));
      case "cancel" -> cancel(words[1]);
      case "timed" -> timed(words[1]);
      default -> throw new IllegalArgumentException(words[0]);
    };
  }

  static String close() throws SQLException {
    if (db != null) db.close();
    return "ok";
  }

  static String connect(String string) throws SQLException {
    close();
    var login = new Properties();
    login.setProperty("password", System.getenv("PGPASSWORD"));
    db = DriverManager.getConnection(string, login);
    return "ok";
  }

  static String value(String sql) throws SQLException {
    try (var statement = db.createStatement(); var rows = statement.executeQuery(sql)) {
      rows.next();
      return rows.getString(1);
    }
  }

  static Object transaction(Callable<Object> work) throws Exception {
    db.setAutoCommit(false);
    try {
      var result = work.call();
      db.commit();
      return result;
    } catch (SQLException error) {
      if (!db.isClosed()) db.rollback();
      throw error;
    } finally {
      if (!db.isClosed()) db.setAutoCommit(true);
    }
  }

  static int run(String sql, int value, int times) throws SQLException {
    try (var statement = db.prepareStatement(sql.replace("$1", "?"))) {
      statement.setInt(1, value);
      var columns = 0;
      for (var done = 0; done < times; done++) columns = statement.executeQuery().getMetaData().getColumnCount();
      return columns;
    }
  }

  static long copy(String table, String path) throws Exception {
    try (var file = new FileInputStream(path)) {
      return db.unwrap(PGConnection.class).getCopyAPI().copyIn("COPY " + table + " FROM STDIN", file);
    }
  }

  static String timed(String sql) throws SQLException {
    try (var statement = db.createStatement()) {
      statement.setQueryTimeout(1);
      statement.execute(sql);
      return "ok";
    }
  }

  static String cancel(String sql) throws Exception {
    var statement = db.createStatement();
    var canceller = new FutureTask<Void>(() -> {
      input.readLine();
      statement.cancel();
      return null;
    });
    new Thread(canceller).start();
    try {
      statement.execute(sql);
      return "ran to its end";
    } catch (SQLException error) {
      if (!"57014".equals(error.getSQLState())) throw error;
      return "cancelled";
    } finally {
      canceller.get();
    }
  }
}
